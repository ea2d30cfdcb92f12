package lua

import (
	"fmt"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// An undo function, which a script registers to revert a change, may use the state of a Lua module:
//
//	undo.define("start", function() start(require("lib").stopped) end)
//
// The function may run later in another process. There, require recreates the module's functions, but not the data that the
// run has put into `stopped`. So the original run stores each module's data in the undo's record, and the other process puts
// the data back. record.Modules is a flat list: name, data, name, data, and so on.

// noteModule is called after require has loaded a module, in both processes.
func (s *session) noteModule(l *lua.LState, name string) error {
	if restoreHasBegun := s.undos.isRunningUndo() && s.undos.invocation.restorer != nil; restoreHasBegun {
		return s.restoreModule(name)
	}
	s.undos.modules = append(s.undos.modules, name)
	s.markModuleRecreatable(l, name)
	return nil
}

// markModuleRecreatable notes, for each undo function, the functions, secrets and strings of a freshly loaded module.
// Another process gets these values by loading the module itself.
func (s *session) markModuleRecreatable(l *lua.LState, name string) {
	for undoName, recreatable := range s.undos.recreatable {
		valuesByPath := s.scanUndoVariables(l, undoName).preamble // all such values that the undo function can reach now
		for path, v := range valuesByPath {
			if strings.HasPrefix(path, modulePath(name)) {
				recreatable[path] = v
			}
		}
	}
}

// modulePath is how the paths of a module's values begin, as in require("lib").stopped.
func modulePath(name string) string { return fmt.Sprintf("require(%q)", name) }

// hasUnrecordedModule reports whether the undo function uses require, and the script has loaded a module that the record lacks.
func (c *undoCapture) hasUnrecordedModule() bool {
	return c.usesRequire && len(c.record.Modules)/2 < len(c.session.undos.modules)
}

// encodeModule adds a module's current data to the record.
func (c *undoCapture) encodeModule(name string) error {
	stored, err := c.encoder.encode(modulePath(name), c.session.loaded[name])
	c.record.Modules = append(c.record.Modules, name, stored)
	return err
}

// restoreModules restores the modules just before the undo function is called. It keeps the decoder, so that noteModule can
// restore a module that is only loaded during that call.
func (s *session) restoreModules(d *decoder) error {
	invocation := s.undos.invocation
	invocation.restorer = d
	for i := 0; i < len(invocation.record.Modules); i += 2 {
		name, _ := invocation.record.Modules[i].(string)
		if err := s.restoreModule(name); err != nil {
			return err
		}
	}
	return nil
}

// restoreModule combines a module's recorded data with the functions and secrets of the loaded module. A module that is not
// loaded yet is decoded too, because the decoder remembers its tables, which variables may share.
func (s *session) restoreModule(name string) error {
	invocation := s.undos.invocation
	old, isLoaded := s.loaded[name]
	if !isLoaded {
		old = lua.LNil
	}
	for i := 0; i+1 < len(invocation.record.Modules); i += 2 {
		if invocation.record.Modules[i] != name {
			continue
		}
		value, err := invocation.restorer.decode(invocation.record.Modules[i+1], old)
		if err != nil {
			return fmt.Errorf("%s: %w", modulePath(name), err)
		}
		if isLoaded {
			s.loaded[name] = value
		}
	}
	return nil
}
