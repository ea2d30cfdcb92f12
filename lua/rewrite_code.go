package lua

import (
	"cmp"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// The rewriter (rewrite.go) edits a script's syntax tree before gopher-lua compiles it, to count memory and to avoid
// bugs of that compiler. This file has the last step, which patches the compiled bytecode.

// The rewriter needs two VM instructions that Lua syntax cannot express. It inserts reads of these globals as markers,
// and patchBytecode replaces them after compilation.
const (
	closeMark = "(close)" // closes the upvalues of all locals that are out of scope
	skipMark  = "(skip)"  // skips the next instruction
)

// markerStatement returns a statement that compiles to one instruction, which reads the named global into the first
// free register.
func markerStatement(name string, like ast.PositionHolder) ast.Stmt {
	return doBlock(like, declaration(like, []string{name}, variable(name, like)))
}

// An instruction has its opcode in the top 6 bits. The low 18 bits are the index of a constant, or the distance of a
// jump plus jumpBias.
const (
	opcodeShift = 26
	wideOperand = 1<<18 - 1
	jumpBias    = wideOperand >> 1
)

func withOpcode(instruction uint32, opcode int) uint32 {
	return instruction&(1<<opcodeShift-1) | uint32(opcode)<<opcodeShift
}

// patchBytecode replaces the markers in a compiled function and its nested functions. It also turns tail calls into
// ordinary calls, which count against the depth limit: gopher-lua allows unlimited tail calls and lists each in an
// error's trace. Finally, it disables the table `arg` of variadic functions, which would be allocated at each call.
func patchBytecode(proto *lua.FunctionProto) {
	proto.IsVarArg &^= lua.VarArgNeedsArg
	for i, instruction := range proto.Code {
		switch int(instruction >> opcodeShift) {
		case lua.OP_TAILCALL:
			proto.Code[i] = withOpcode(instruction, lua.OP_CALL)
		case lua.OP_GETGLOBAL:
			switch proto.Constants[instruction&wideOperand].String() {
			case closeMark:
				proto.Code[i] = withOpcode(instruction, lua.OP_CLOSE)
			case skipMark:
				proto.Code[i] = withOpcode(jumpBias+1, lua.OP_JMP)
			}
		}
	}
	for i, called := range proto.DbgCalls {
		proto.DbgCalls[i].Name = cmp.Or(called.Name, "?") // a trace through t[""]() would panic
	}
	for _, inner := range proto.FunctionPrototypes {
		patchBytecode(inner)
	}
}
