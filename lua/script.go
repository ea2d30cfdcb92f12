package lua

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// MaxSource is the largest script, in bytes.
const MaxSource = 1 << 20

// maxCached is how many scripts a Runtime keeps compiled.
const maxCached = 500

// Runtime compiles scripts and remembers them by their content. It is safe for concurrent use.
type Runtime struct {
	modules Modules
	library library

	mu       sync.Mutex
	compiled map[[sha256.Size]byte]*Script
}

// New makes a runtime. Scripts can require the files of modules, and nothing if it is nil.
func New(modules Modules) *Runtime {
	return &Runtime{modules: modules, library: newLibrary(), compiled: map[[sha256.Size]byte]*Script{}}
}

// Script is a compiled script. It is immutable and may be run by many at once.
type Script struct {
	// Name is the path of its file, as errors show it.
	Name    string
	runtime *Runtime
	proto   *lua.FunctionProto

	assigns []string // see commonNames
	uses    map[string]nameUse
	text    []byte
	globals globalUses
}

// Compile reads a script. Name is the path of its file.
func (r *Runtime) Compile(name string, src []byte) (*Script, diag.List) {
	hash := sha256.New()
	fmt.Fprintf(hash, "%d %s", len(name), name)
	hash.Write(src)
	key := [sha256.Size]byte(hash.Sum(nil))
	r.mu.Lock()
	known := r.compiled[key]
	r.mu.Unlock()
	if known != nil {
		return known, nil
	}
	var globals globalUses
	proto, err := compile(name, src, globals.scanTree)
	if err != nil {
		return nil, compileProblem(name, input.Normalize(src), err)
	}
	globals.scanCode(proto)
	s := &Script{Name: name, runtime: r, proto: proto, uses: nameUses(src), globals: globals}
	s.text = bytes.Clone(input.Normalize(src))
	s.assigns = assignedGlobals(proto)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.compiled) >= maxCached {
		clear(r.compiled)
	}
	r.compiled[key] = s
	return s, nil
}

// compile reads a text. change may change its statements; nil leaves them.
func compile(name string, src []byte, change func([]ast.Stmt)) (proto *lua.FunctionProto, err error) {
	if len(src) > MaxSource {
		return nil, fmt.Errorf("the script has %d bytes; the limit is %s", len(src), size(MaxSource))
	}
	if _, err := input.Decode(src); err != nil {
		return nil, err
	}
	src = parserInput(src)
	// The compiler panics on what it cannot express, such as a function with too many locals.
	defer func() {
		if p := recover(); p != nil {
			proto, err = nil, fmt.Errorf("the script cannot be compiled: %v", p)
		}
	}()
	chunk, err := parse.Parse(bytes.NewReader(src), name)
	if _, encoding := input.Content(src); encoding != nil {
		// Another encoding does no harm in comments: then the program is the same without those bytes.
		if without, _ := parse.Parse(bytes.NewReader(bytes.ToValidUTF8(src, nil)), name); err != nil || !reflect.DeepEqual(chunk, without) {
			return nil, encoding
		}
	}
	if err != nil {
		return nil, err
	}
	if change != nil {
		change(chunk)
	}
	chunk, err = instrument(chunk)
	if err != nil {
		return nil, err
	}
	proto, err = lua.Compile(chunk, name)
	if err != nil {
		return nil, err
	}
	patchBytecode(proto)
	return proto, nil
}

// compileProblem points at the place of a syntax error: the word that does not fit, or the line.
func compileProblem(name string, src []byte, err error) diag.List {
	line, end, token, text := 1, 0, "", strings.TrimSpace(err.Error())
	if e, ok := errors.AsType[*parse.Error](err); ok {
		if problem := characterProblem(name, src, e); problem != nil {
			return problem
		}
		line, end, token, text = e.Pos.Line, e.Pos.Column, e.Token, e.Message
		if e.Token != "" {
			text += fmt.Sprintf(" near %q", e.Token)
		}
		if e.Pos.Line == parse.EOF {
			text = "unexpected end of the script: " + e.Message
			line, end = 1+bytes.Count(bytes.TrimRight(src, "\n"), []byte("\n")), 0
		}
	} else if e, ok := errors.AsType[*lua.CompileError](err); ok {
		line, text = e.Line, e.Message
	}
	at := diag.Line(name, src, line)
	written, _, _ := bytes.Cut(src[at.Start.Byte-at.Start.Column+1:], []byte("\n"))
	if end <= len(written) && token != "" && bytes.HasSuffix(written[:end], []byte(token)) {
		begin := at.Start.Byte - at.Start.Column + 1
		at.Start.Column, at.Start.Byte = 1+utf8.RuneCount(written[:end-len(token)]), begin+end-len(token)
		at.End.Column, at.End.Byte = 1+utf8.RuneCount(written[:end]), begin+end
	}
	return diag.Error("Lua syntax error", text, at)
}
