package cli

import (
	"context"
	"io"
	"net"
	"os"
	"os/signal"
	"os/user"
	"strings"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/service"
	"golang.org/x/term"
)

// Streams is the world outside as the commands see it. Nothing in this package uses the process's own.
type Streams struct {
	// Modules are the built-in ones. If there is none, Main takes all of pxrun's.
	Modules  module.Registry
	In       io.Reader
	Out, Err io.Writer
	// Changelog is the text of CHANGELOG.md, which only the package beside that file can embed.
	Changelog string
	// InTerminal says that a person can answer questions; OutTerminal that Out understands cursor movement.
	InTerminal, OutTerminal, ErrTerminal bool
	// Width tells how many columns the terminal has; 0 if that is not known.
	Width func() int
	// Height tells how many lines the terminal has; nil or 0 if that is not known.
	Height func() int
	// Environ is the environment as os.Environ gives it.
	Environ []string
	// Home is the user's home directory, "" if there is none.
	Home string
	// Root is where init looks for the files of a Proxmox VE node: "/", or "" for nowhere.
	Root string
	Now  func() time.Time
	// PollPause is the shortest pause between two checks of something that a run waits for; usually 0.
	PollPause time.Duration
	// ReadSecret reads a line from the terminal without showing it. It calls prompt once the echo is off.
	ReadSecret func(prompt func() error) (string, error)
	// DiscardTyped drops what was typed at the terminal and not read yet; may be nil.
	DiscardTyped func() error
	// Raw hands every key over as it is typed, until restore is called; nil where there is no terminal.
	Raw func() (restore func() error, err error)
	// Dial opens network connections to hosts; nil means the real network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Send delivers notifications; nil means the services that their addresses name.
	Send notify.Sender
	// Signals starts the delivery of interrupts to a channel; stop ends it.
	Signals func(chan<- os.Signal) (stop func())
	// Spawn starts pxrun again, without input. With a log file the process writes there and outlives this one. May be nil.
	Spawn func(args []string, log string) (wait func() error, err error)
	// Boot resumes a run after it has restarted this machine; nil refuses such runs.
	Boot service.Booter
	// Hostname names this machine in leases and records; "" means the system's name.
	Hostname string
	// OnApproval gets each plan before it is applied, and must not change it. Unlike the journal, it sees Impact. May be nil.
	OnApproval func(*engine.Plan)
	// SurviveBrokenPipe makes writes to a closed Out or Err fail instead of ending the process; may be nil.
	SurviveBrokenPipe func()

	quit   func()            // ends the process without cleaning up; may be nil
	remark func(text string) // tells a person something past the report; may be nil
}

// SystemStreams are those of the process.
func SystemStreams() Streams {
	environ := loginEnviron()
	return Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		InTerminal: term.IsTerminal(int(os.Stdin.Fd())), OutTerminal: term.IsTerminal(int(os.Stdout.Fd())), ErrTerminal: term.IsTerminal(int(os.Stderr.Fd())),
		Width: func() int {
			width, _, _ := term.GetSize(int(os.Stdout.Fd())) // 0 after an error
			return width
		},
		Height: func() int {
			_, height, _ := term.GetSize(int(os.Stdout.Fd())) // 0 after an error
			return height
		},
		Environ: environ, Home: homeOf(environ), Root: "/", Now: time.Now,
		ReadSecret:   func(prompt func() error) (string, error) { return readHidden(int(os.Stdin.Fd()), prompt) },
		DiscardTyped: func() error { return discardTyped(int(os.Stdin.Fd())) },
		Raw: func() (func() error, error) {
			fd := int(os.Stdin.Fd())
			before, err := term.MakeRaw(fd)
			return func() error { return term.Restore(fd, before) }, err
		},
		quit:    func() { os.Exit(exitInterrupted) },
		Signals: notifySignals, Spawn: spawnSelf, Boot: service.Systemd{},
		// Not signal.Ignore, which child processes would inherit.
		SurviveBrokenPipe: func() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) },
	}
}

// Env looks a variable of the environment up.
func (s Streams) Env(name string) string {
	for _, entry := range s.Environ {
		if key, value, ok := strings.Cut(entry, "="); ok && key == name {
			return value
		}
	}
	return ""
}

// height is the number of lines of the terminal, or 0 if that is not known.
func (s Streams) height() int {
	if s.Height == nil {
		return 0
	}
	return s.Height()
}

// utf8 reports whether the locale says that more than ASCII can be shown.
func (s Streams) utf8() bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if value := s.Env(name); value != "" {
			value = strings.ToUpper(value)
			return strings.Contains(value, "UTF-8") || strings.Contains(value, "UTF8")
		}
	}
	return false
}

// homeOf is HOME, or else the account's home: a UPS daemon or a system service passes no environment.
func homeOf(environ []string) string {
	if home := (Streams{Environ: environ}).Env("HOME"); home != "" {
		return home
	}
	if u, err := user.Current(); err == nil {
		return u.HomeDir
	}
	return ""
}
