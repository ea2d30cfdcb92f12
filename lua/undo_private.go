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
	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// The variables of a script's undo function are recorded in the journal, which is copied to nodes. They may hold an
// undeclared secret, as after `old = host:read("/etc/shadow")`. This file keeps such strings out of the journal:
//
//  1. noteSource remembers each output that may come from a file.
//  2. isConfidential compares a string with those outputs, and asks the host whether the file is protected.
//  3. encodePrivate stores such a string in a file on the controller, and decodePrivate loads it for the undo.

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

// noteSource remembers the output of the API call that has just pushed its results on the Lua stack. It returns
// resultCount unchanged, for the caller to return to Lua.
func (s *session) noteSource(l *lua.LState, name string, args []Value, resultCount int) int {
	if len(s.undos.defined) == 0 || resultCount == 0 {
		return resultCount
	}
	paths := filesNamedByCall(name, args)
	output := l.Get(-resultCount) // the first result
	if t, isTable := output.(*lua.LTable); isTable {
		output = t.RawGetString("stdout")
	}
	if text := lua.LVAsString(output); text != "" && len(paths) > 0 {
		source := &textSource{text: text, words: sourceWord.FindAllString(text, -1), paths: paths}
		source.host, _ = HostOf(args[0])
		s.undos.sources = append(s.undos.sources, source)
	}
	return resultCount
}

// filesNamedByCall returns the paths that a call may read. args[0] is the host or the guest.
func filesNamedByCall(name string, args []Value) (paths []string) {
	switch name {
	case "host:read":
		return []string{args[1].(string)}
	case "host:run", "host:query", "guest:run", "guest:query":
		command := strings.Join(appendTexts(nil, args[1]), " ")
		command = apiPath.ReplaceAllString(command, "") // the path in `pvesh get /nodes` is not a file
		for _, found := range pathInCommand.FindAllStringSubmatch(command, -1) {
			paths = append(paths, found[1])
		}
	}
	return paths
}

// isConfidential reports whether a text looks like a generated secret, or shares a part with a protected file.
// Anything that is written in the script's own source is no secret.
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
	if recorder, ok := s.activeUndoRecorder(); ok && !source.checked {
		source.checked = true
		source.protected = source.host == nil || recorder.HasProtectedFile(s.meter.ctx, source.host.Name(), source.paths)
	}
	return source.protected
}

// activeUndoRecorder returns the store of the run's undos. ok is false if there is none, or the script is only planned.
func (s *session) activeUndoRecorder() (recorder undo.Recorder, ok bool) {
	recorder, ok = s.environment().Undos.(undo.Recorder)
	return recorder, ok && s.preview == nil
}

// encodePrivate stores a text on the controller. The file's name is random, since a digest would let a reader test guesses.
func (c *undoCapture) encodePrivate(path, text string) (any, error) {
	state := &c.session.undos
	index := slices.IndexFunc(state.private, func(p privateText) bool { return p.text == text })
	if index < 0 {
		file := rand.Text()
		if recorder, ok := c.session.activeUndoRecorder(); ok {
			if err := recorder.SaveText(file, strconv.Quote(text)); err != nil { // the quotes show that a file is complete
				return nil, atPath(path, err)
			}
			if isFirst := len(state.private) == 0; isFirst {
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
