package lua

import (
	"cmp"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file finds out, without running a Lua file, which globals the file reads and defines. Script.UnsetGlobals uses
// the result to warn of misspelled names. There are two passes:
//  1. scanTree, in global_uses_tree.go, finds what only the syntax shows, such as _G.x = 1 and x = x + 1.
//  2. scanCode reads the bytecode, where the compiler has already resolved which names are global.

// globalUses is what one file does with global variables.
type globalUses struct {
	reads      map[globalAtLine]bool
	firstReads []globalAtLine // the first read of each global, sorted by line
	defined    []string       // the globals that the file gives a value
	// updates counts the assignments that need an earlier value, such as x = x + 1, to both locals and globals.
	updates  map[globalAtLine]int
	updated  []string // the globals that have such an assignment
	locals   []string
	literals []string        // strings and field names
	required map[string]bool // the modules that are passed to require by a literal name
	dynamic  bool            // the file may set globals, or require files, whose names are computed
}

type globalAtLine struct {
	name string
	line int
}

// scanCode finds the reads and assignments of globals in a compiled function, and in all functions nested in it.
func (u *globalUses) scanCode(main *lua.FunctionProto) {
	firstLine := map[string]int{}
	u.reads = map[globalAtLine]bool{}
	for queue := []*lua.FunctionProto{main}; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		queue = append(queue, p.FunctionPrototypes...)
		for _, local := range p.DbgLocals {
			if !strings.HasPrefix(local.Name, "(") { // generated variables have names in parentheses
				u.locals = append(u.locals, local.Name)
			}
		}
		for i := 0; i < len(p.Code); i++ {
			switch opcode := int(p.Code[i] >> opcodeShift); opcode {
			case lua.OP_GETGLOBAL:
				read := globalOfInstruction(p, i)
				firstLine[read.name] = min(read.line, cmp.Or(firstLine[read.name], read.line))
				u.reads[read] = true
			case lua.OP_SETGLOBAL:
				u.assign(globalOfInstruction(p, i))
			case lua.OP_SETLIST:
				if setListHasDataWord(p.Code[i]) {
					i++ // the next word is not an instruction
				}
			}
		}
	}
	for _, name := range keysOf(firstLine) {
		u.firstReads = append(u.firstReads, globalAtLine{name, firstLine[name]})
	}
	slices.SortStableFunc(u.firstReads, func(a, b globalAtLine) int { return a.line - b.line })
}

// globalOfInstruction returns the global that instruction i gets or sets. Its operand is the index of the name.
func globalOfInstruction(p *lua.FunctionProto, i int) globalAtLine {
	return globalAtLine{name: p.Constants[p.Code[i]&wideOperand].String(), line: p.DbgSourcePositions[i]}
}

// setListHasDataWord reports whether the operand in bits 9 to 17 is 0, which means that it was too large for them and
// follows in a word of its own.
func setListHasDataWord(instruction uint32) bool { return instruction>>9&0x1ff == 0 }

// assign records an assignment to a global. An update such as x = x + 1 does not count as defining the global.
func (u *globalUses) assign(at globalAtLine) {
	if u.updates[at] > 0 {
		u.updates[at]--
		u.updated = append(u.updated, at.name)
	} else {
		u.defined = append(u.defined, at.name)
	}
}
