package lua

import (
	"fmt"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, where require must return the same values as in the original run. This file records and restores the
// state of the loaded Lua modules. record.Modules alternates their names and their encoded values.
//
// session.undos.invocation is set only while an undo runs. undos.recreatable has, for each undo function, the values that
// the other process can recreate itself, by paths such as require("lib").stop.

func modulePath(name string) string { return fmt.Sprintf("require(%q)", name) }

func (c *undoCapture) hasUnrecordedModule() bool {
	return c.usesRequire && len(c.record.Modules)/2 < len(c.session.undos.modules)
}

func (c *undoCapture) encodeModule(name string) error {
	stored, err := c.encoder.encode(modulePath(name), c.session.loaded[name])
	c.record.Modules = append(c.record.Modules, name, stored)
	return err
}

// noteModule is called after require has loaded a module. While an undo runs, it restores the module's state. Otherwise
// it marks the module's functions as values that need no recording, because an undo can load the module again.
func (s *session) noteModule(l *lua.LState, name string) error {
	// Until the undo's variables are restored, there is no restorer. restoreModules catches up on the modules loaded by then.
	if s.undos.isRunningUndo() && s.undos.invocation.restorer != nil {
		return s.restoreModule(name)
	}
	s.undos.modules = append(s.undos.modules, name)
	for function, recreatable := range s.undos.recreatable {
		reachableNow := s.scanUndoVariables(l, function).preamble
		for path, v := range reachableNow {
			if strings.HasPrefix(path, modulePath(name)) {
				recreatable[path] = v
			}
		}
	}
	return nil
}

// restoreModules restores all recorded modules, and keeps d for those that the undo function loads later.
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
