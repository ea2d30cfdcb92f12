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
// run has put into `stopped`. This file carries that data over in three steps:
//
//  1. When the original run loads a module, noteModule notes which of its values come from merely loading it.
//  2. When that run records the undo, encodeModule stores the module's data. record.Modules is a flat list: name, data, name, …
//  3. In the other process, restoreModules puts the data back before it calls the undo function.

// noteModule is called after require has loaded a module.
func (s *session) noteModule(l *lua.LState, name string) error {
	// If the undo function itself loads a module, step 3 is already over. That module gets its data now.
	if s.undos.isRunningUndo() && s.undos.invocation.restorer != nil {
		return s.restoreModule(name)
	}
	s.undos.modules = append(s.undos.modules, name)
	s.markModuleRecreatable(l, name)
	return nil
}

// markModuleRecreatable is step 1. Functions and secrets cannot be stored. But those of a freshly loaded module need not be,
// because another process recreates them by loading it too. They are noted for each undo function that can reach them.
func (s *session) markModuleRecreatable(l *lua.LState, name string) {
	for undoName, noted := range s.undos.recreatable {
		reachable := s.scanUndoVariables(l, undoName).recreatable // functions, secrets and strings, by path
		for path, v := range reachable {
			if strings.HasPrefix(path, modulePath(name)) {
				noted[path] = v
			}
		}
	}
}

// modulePath is how the paths of a module's values begin, as in require("lib").stopped.
func modulePath(name string) string { return fmt.Sprintf("require(%q)", name) }

// hasUnrecordedModule reports whether the undo function uses require, and the script has loaded a module that the record lacks.
func (c *undoCapture) hasUnrecordedModule() bool {
	recordedModules := len(c.record.Modules) / 2
	return c.usesRequire && recordedModules < len(c.session.undos.modules)
}

// encodeModule is step 2. It adds a module's current data to the record.
func (c *undoCapture) encodeModule(name string) error {
	stored, err := c.encoder.encode(modulePath(name), c.session.loaded[name])
	c.record.Modules = append(c.record.Modules, name, stored)
	return err
}

// restoreModules is step 3. It keeps the decoder as invocation.restorer, for the modules that are loaded later.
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
		recordedName, data := invocation.record.Modules[i], invocation.record.Modules[i+1]
		if recordedName != name {
			continue
		}
		value, err := invocation.restorer.decode(data, old)
		if err != nil {
			return fmt.Errorf("%s: %w", modulePath(name), err)
		}
		if isLoaded {
			s.loaded[name] = value
		}
	}
	return nil
}
