package lua

import (
	"fmt"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// An undo function may run later in another process. This file records the state of the Lua modules that the script has
// loaded, and restores it, so that require returns the same values as in the original run.

func modulePath(name string) string { return fmt.Sprintf("require(%q)", name) }

func (c *undoCapture) hasUnrecordedModule() bool {
	return c.usesRequire && len(c.record.Modules)/2 < len(c.s.undos.modules)
}

func (c *undoCapture) encodeModule(name string) error {
	stored, err := c.encoder.encode(modulePath(name), c.s.loaded[name])
	c.record.Modules = append(c.record.Modules, name, stored)
	return err
}

// noteModule is called after require has loaded a module. While an undo runs, it restores the module's state. Otherwise
// it marks the module's functions as values that need no recording, because an undo can load the module again.
func (s *session) noteModule(l *lua.LState, name string) error {
	if due := s.undos.invocation; due != nil && due.restorer != nil {
		return s.restoreModule(name)
	}
	s.undos.modules = append(s.undos.modules, name)
	for function, preamble := range s.undos.preambles {
		for path, v := range s.scanUndoVariables(l, function).preamble {
			if strings.HasPrefix(path, modulePath(name)) {
				preamble[path] = v
			}
		}
	}
	return nil
}

// restoreModules also decodes the modules that are not loaded yet, since variables may share their tables.
func (s *session) restoreModules(d *decoder) error {
	due := s.undos.invocation
	due.restorer = d
	for i := 0; i < len(due.record.Modules); i += 2 {
		name, _ := due.record.Modules[i].(string)
		if err := s.restoreModule(name); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) restoreModule(name string) error {
	due := s.undos.invocation
	old, isLoaded := s.loaded[name]
	if !isLoaded {
		old = lua.LNil
	}
	for i := 0; i+1 < len(due.record.Modules); i += 2 {
		if due.record.Modules[i] != name {
			continue
		}
		value, err := due.restorer.decode(due.record.Modules[i+1], old)
		if err != nil {
			return fmt.Errorf("%s: %w", modulePath(name), err)
		}
		if isLoaded {
			s.loaded[name] = value
		}
	}
	return nil
}
