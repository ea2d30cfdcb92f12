package lua

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	lua "github.com/yuin/gopher-lua"
)

// The variables of an undo function are recorded in the journal, which is copied to nodes. This file detects strings
// that may be undeclared secrets, such as the content of a protected file, and stores them only on the controller.

// textSource is output that may contain the content of files: the result of host:read, or of a command that names
// paths.
type textSource struct {
	text  string
	words []string // the matches of sourceWord in text
	// host is nil for a guest, whose files count as protected.
	host  Host
	paths []string
	// protected caches the result of isProtected, once checked is set.
	checked, protected bool
}

// privateText is a string that is stored in a file on the controller. The journal has only the file's name.
type privateText struct{ text, file string }

var (
	pathInCommand = lazy.Compile(`(?:^|[\s"'<=])(/[^\s"';|&<>()]+)`)
	apiPath       = lazy.Compile(`\bpvesh \w+ \S+`)
	// sourceWord is long enough to be recognised in another text.
	sourceWord = lazy.Compile(`[^\s"'=:,;]{6,}`)
)

// minConfidential is the length below which a part of a protected file is an ordinary value, such as "yes" or "1500".
const minConfidential = 5

// noteSource remembers the files from which a call's result on the stack may come. results is the number of results,
// and is returned unchanged.
func (s *session) noteSource(l *lua.LState, name string, args []Value, results int) int {
	if len(s.undos.defined) == 0 || results == 0 {
		return results
	}
	source := &textSource{}
	switch name {
	case "host:read":
		source.paths = []string{args[1].(string)}
	case "host:run", "host:query", "guest:run", "guest:query":
		command := strings.Join(appendTexts(nil, args[1]), " ")
		// The path in `pvesh get /nodes` is not a file, so it is removed first.
		for _, found := range pathInCommand.FindAllStringSubmatch(apiPath.ReplaceAllString(command, ""), -1) {
			source.paths = append(source.paths, found[1])
		}
	}
	result := l.Get(-results)
	if t, isTable := result.(*lua.LTable); isTable {
		result = t.RawGetString("stdout")
	}
	if source.text = lua.LVAsString(result); source.text != "" && len(source.paths) > 0 {
		source.host, _ = HostOf(args[0])
		source.words = sourceWord.FindAllString(source.text, -1)
		s.undos.sources = append(s.undos.sources, source)
	}
	return results
}

// isConfidential reports whether a text looks like a generated secret, or shares a part with a protected file.
func (s *session) isConfidential(text string) bool {
	inScript := func(part string) bool { return bytes.Contains(s.script.text, []byte(part)) }
	if len(text) < minConfidential || inScript(text) {
		return false
	}
	shared := func(word string) bool { return strings.Contains(text, word) && !inScript(word) }
	if secret.LooksRandom(text) {
		return true
	}
	for _, source := range s.undos.sources {
		overlaps := strings.Contains(source.text, text) || slices.ContainsFunc(source.words, shared)
		if overlaps && s.isProtected(source) { // in this order, because isProtected may ask the host
			return true
		}
	}
	return false
}

// isProtected reports whether one of the source's files has restricted access. It asks the host at most once.
func (s *session) isProtected(source *textSource) bool {
	if recorder, ok := s.environment().Undos.(undoRecorder); ok && !source.checked && s.preview == nil {
		source.checked = true
		source.protected = source.host == nil || recorder.HasProtectedFile(s.meter.ctx, source.host.Name(), source.paths)
	}
	return source.protected
}

// encodePrivate stores a text on the controller. The file's name is random, since a digest would let a reader test guesses.
func (c *undoCapture) encodePrivate(path, text string) (any, error) {
	state := &c.s.undos
	index := slices.IndexFunc(state.private, func(p privateText) bool { return p.text == text })
	if index < 0 {
		file := rand.Text()
		if recorder, ok := c.s.environment().Undos.(undoRecorder); ok && c.s.preview == nil {
			if err := recorder.SaveText(file, strconv.Quote(text)); err != nil { // the quotes show that a file is complete
				return nil, atPath(path, err)
			}
			if len(state.private) == 0 {
				recorder.Warn(fmt.Sprintf("the undo %q uses a string that may be secret, so only this machine can run the undo", c.name))
			}
		}
		index = len(state.private)
		state.private = append(state.private, privateText{text, file})
	}
	c.record.Private[index] = state.private[index].file
	return map[string]int{"private": index}, nil
}

var errPrivate = errors.New("the value may be secret, so it was stored only on the machine that registered the undo: run pxrun release there")

// decodePrivate loads a string that encodePrivate has stored, when the undo runs.
func decodePrivate(d *decoder, index int, old lua.LValue) (lua.LValue, error) {
	invocation := d.s.undos.invocation
	if invocation.inputs.LoadText == nil {
		return nil, errPrivate
	}
	text, err := strconv.Unquote(invocation.inputs.LoadText(invocation.record.Private[index]))
	if err != nil {
		return nil, errPrivate
	}
	return d.decode(text, old)
}
