package machine

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/lab/vfs"
)

// Command is a command that a user has written. Within it, what the lab lacks is not tried and stops nothing.
// Anywhere else it fails, since a program that probes for something must not be told that it is there.
type Command struct {
	// Script is shell text. With Argv it is the content of the file that follows those words, if it is not empty.
	Script string   `json:"script,omitempty"`
	Argv   []string `json:"argv,omitempty"`
	// Env tells apart commands with the same text.
	Env map[string]string `json:"env,omitempty"`
	// Creates and Removes are paths, Unless and OnlyIf shell text. They say what holds once the command has run.
	Creates string `json:"creates,omitempty"`
	Removes string `json:"removes,omitempty"`
	Unless  string `json:"unless,omitempty"`
	OnlyIf  string `json:"only_if,omitempty"`
	// Output is listed as not tried if a part of the command was not, since what it has printed is then not true.
	Output string `json:"output,omitempty"`
}

// Expectation says which commands are a user's.
type Expectation struct {
	Commands []Command
	// Loose says that there are others, whose text is not known. Then no gap of the lab fails a program.
	Loose bool
	// Ports are open while a unit is active whose program is not tried.
	Ports []int
	// Installed is told the text of each command that may have installed software.
	Installed func(text string)
	// Faulty reports whether a failure may be due to a fault that somebody has asked for.
	Faulty func() bool
}

// expected has the commands of an Expectation by their text or first word, and what the answers of guards mean.
type expected struct {
	Expectation
	commands map[string][]Command
	closedBy map[string]bool // by the text of a guard: whether success says that there is nothing to do
}

// Expect replaces the commands that the machine takes for a user's.
func (m *Machine) Expect(e Expectation) {
	x := &expected{Expectation: e, commands: map[string][]Command{}, closedBy: map[string]bool{}}
	for _, c := range e.Commands {
		key := c.Script
		if len(c.Argv) > 0 {
			key = c.Argv[0]
		}
		x.commands[key] = append(x.commands[key], c)
		x.closedBy[c.Unless], x.closedBy[c.OnlyIf] = true, false
	}
	delete(x.closedBy, "")
	m.expected.Store(x)
}

// SetForeign says that the machine stands in for software whose programs and files the lab does not know.
func (m *Machine) SetForeign() { m.foreign.Store(true) }

// attempt is one run of a user's command.
type attempt struct {
	incomplete atomic.Bool // a part was not tried
	missed     atomic.Bool // a program has not found a file, a unit or an account
	misused    atomic.Bool // a program was given a subcommand that it has nowhere
	unknown    atomic.Bool // the shell has not found a program in the PATH
}

type attemptKey struct{}

func attemptOf(ctx context.Context) *attempt {
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	return a
}

// ofUnit takes the command of a unit file for a user's, unless the unit is pxrun's own.
func (m *Machine) ofUnit(ctx context.Context, name string) context.Context {
	if m.expected.Load() == nil || strings.HasPrefix(name, "pxrun") || attemptOf(ctx) != nil {
		return ctx
	}
	return context.WithValue(ctx, attemptKey{}, &attempt{})
}

// lenient reports whether a gap of the lab is to be passed over.
func (m *Machine) lenient(ctx context.Context) bool {
	x := m.expected.Load()
	return x != nil && (x.Loose || attemptOf(ctx) != nil)
}

// hear reads a complaint, and reports whether it is about a gap of the lab.
func hear(ctx context.Context, text []byte) (isGap bool) {
	isGap = gap.Match(text) && !knownPackage.Match(text)
	if a := attemptOf(ctx); a != nil {
		a.missed.CompareAndSwap(false, absence.Match(text))
		a.misused.CompareAndSwap(false, !isGap && misuse.Match(text))
		a.unknown.CompareAndSwap(false, noProgram.Match(text))
	}
	return isGap
}

// passesOver reports whether a program that was not found may be on the real host.
func (m *Machine) passesOver(ctx context.Context, name string) bool {
	name = path.Base(name)
	return m.lenient(ctx) &&
		(slices.Contains(shippedPrograms, name) || attemptOf(ctx) != nil && m.foreign.Load() && !m.offersProgram(name))
}

// offersProgram reports whether a program comes with a package that the lab simulates.
func (m *Machine) offersProgram(name string) bool {
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	has := func(p Package) bool { return p.Programs[name] != nil || p.Programs["/usr/sbin/"+name] != nil }
	for _, versions := range m.packages.offered {
		if slices.ContainsFunc(versions, has) {
			return true
		}
	}
	return slices.ContainsFunc(m.packages.published, has)
}

// asExpected calls run, which runs shell text or else argv, and gives a user's command or guard its outcome.
func (s *shell) asExpected(text string, argv []string, run func()) {
	x := s.m.expected.Load()
	if x == nil || attemptOf(s.ctx) != nil {
		run()
		return
	}
	text = x.ownText(text)
	commands := s.matching(x, text, argv)
	closedBy, isGuard := x.closedBy[text]
	if len(commands) == 0 && !isGuard {
		run()
		return
	}
	a, outer := &attempt{}, s.ctx
	s.ctx = context.WithValue(outer, attemptKey{}, a)
	run()
	s.ctx = outer
	if ended(outer) || s.status != 0 && x.Faulty() {
		return
	}
	if isGuard {
		s.endGuard(a, text, closedBy)
		return
	}
	s.endCommand(a, x, commands)
}

// ownText drops a first line that changes the directory, unless the user has written that line.
func (x *expected) ownText(text string) string {
	_, isGuard := x.closedBy[text]
	if isGuard || x.commands[text] != nil || !strings.HasPrefix(text, "cd ") {
		return text
	}
	_, rest, _ := strings.Cut(text, "\n")
	return rest
}

func (s *shell) matching(x *expected, text string, argv []string) []Command {
	key := text
	if argv != nil {
		key = argv[0]
	}
	return slices.DeleteFunc(slices.Clone(x.commands[key]), func(c Command) bool {
		for name, value := range c.Env {
			if s.vars[name].value != value {
				return true
			}
		}
		n := len(c.Argv)
		if n == 0 || c.Script == "" {
			return !slices.Equal(c.Argv, argv)
		}
		if len(argv) <= n || !slices.Equal(argv[:n], c.Argv) {
			return true
		}
		content, err := s.view.ReadFile(vfs.Clean(s.dir, argv[n]))
		return err != nil || string(content) != c.Script
	})
}

// endGuard lets a guard that the lab cannot judge be open until its command has run, and closed from then on.
func (s *shell) endGuard(a *attempt, text string, closedBy bool) {
	if name := shipped.FindString(text); s.status != 0 && a.missed.Load() && name != "" {
		s.m.NotTried("the use of " + name)
		a.incomplete.Store(true)
	}
	partly, ran := s.m.outcomes.Load(text)
	if a.incomplete.Load() || partly == true {
		s.status = boolStatus(ran == closedBy)
	}
}

// endCommand lets a command succeed that may have failed only for what the lab lacks, and makes true what it promises.
func (s *shell) endCommand(a *attempt, x *expected, commands []Command) {
	m, text := s.m, commands[0].Script+" "+strings.Join(commands[0].Argv, " ")
	name := shipped.FindString(text)
	switch first := describeCall(append(strings.Fields(text), "")); {
	case s.status == 0:
	case a.misused.Load(), a.unknown.Load() && s.status == 127 && !m.foreign.Load():
		return
	case a.incomplete.Load():
		m.NotTried(fmt.Sprintf("the rest of a command (%s …), which failed without these, with exit %d", first, s.status))
	case a.missed.Load() && (name != "" || m.foreign.Load()):
		m.NotTried("the use of " + cmp.Or(name, "what other software brings ("+first+" …)"))
		a.incomplete.Store(true)
	default:
		return
	}
	s.status = 0
	partly := a.incomplete.Load()
	if partly && m.foreign.Load() {
		x.Installed(text)
	}
	for _, c := range commands {
		m.outcomes.Store(c.Unless, partly)
		m.outcomes.Store(c.OnlyIf, partly)
		if partly && c.Output != "" {
			m.NotTried(c.Output)
		}
		if partly {
			m.passOverSharers(x, c)
			s.keepPromise(c)
		}
	}
}

// passOverSharers lists the other commands that stay out because an untried one has closed their guard.
func (m *Machine) passOverSharers(x *expected, c Command) {
	for _, other := range x.Commands {
		shares := c.Unless != "" && other.Unless == c.Unless || c.OnlyIf != "" && other.OnlyIf == c.OnlyIf
		if shares && (other.Script != c.Script || !slices.Equal(other.Argv, c.Argv)) {
			words := append(strings.Fields(other.Script), other.Argv...)
			m.NotTried("a command (" + describeCall(append(words, "")) + " …) that has the guard of an untried one")
		}
	}
}

// keepPromise makes and removes the paths of a command. If that fails, its guard says so.
func (s *shell) keepPromise(c Command) {
	m := s.m
	if c.Removes != "" {
		for _, name := range s.findPaths([]string{c.Removes}, "", c.Removes) {
			if base := path.Base(name); base != "." && base != ".." {
				_ = m.FS.RemoveAll(name)
			}
		}
	}
	dir, file := path.Split(c.Creates)
	switch _, err := m.FS.Lstat(c.Creates); {
	case c.Creates == "" || err == nil:
	case strings.HasSuffix(dir, "bin/"):
		m.Register(c.Creates, Omitted)
	case strings.Contains(file, ".") && !strings.HasSuffix(file, ".d"):
		_ = m.FS.MkdirAll(dir, 0o755)
		_ = m.FS.WriteFile(c.Creates, []byte("\n"), 0o644)
	default:
		_ = m.FS.MkdirAll(c.Creates, 0o755)
	}
}
