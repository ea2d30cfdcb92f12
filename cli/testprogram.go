package cli

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/testbench"
	"github.com/pxrun/pxrun/runbooks"
)

// testProgram runs the commands of tests inside this process.
type testProgram struct{ outer *app }

// Load implements testbench.Program.
func (t testProgram) Load(ctx context.Context, p testbench.Process, paths []string) (*runbooks.Document, error) {
	doc, err := t.app(p).loadForLab(ctx, siteOptions{paths: paths})
	if err != nil {
		return nil, errors.New(explain(err))
	}
	return doc, nil
}

// Connect implements testbench.Program.
func (t testProgram) Connect(ctx context.Context, p testbench.Process, doc *runbooks.Document) (testbench.Network, error) {
	net, err := t.app(p).network(ctx, doc, networkOptions{}, func(string) {})
	if err != nil {
		return nil, err
	}
	return net, nil
}

// Run implements testbench.Program.
func (t testProgram) Run(ctx context.Context, p testbench.Process, args []string) int {
	return t.app(p).main(ctx, args)
}

// app is the world of a command inside a test: no terminal, and no network but the lab.
func (t testProgram) app(p testbench.Process) *app {
	environ := slices.DeleteFunc(slices.Clone(t.outer.Environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		_, replaced := p.Env[name]
		return replaced
	})
	for _, name := range slices.Sorted(maps.Keys(p.Env)) {
		environ = append(environ, name+"="+p.Env[name])
	}
	s := Streams{
		Modules: t.outer.Modules, Home: t.outer.Home, Now: t.outer.Now, Environ: environ,
		In: strings.NewReader(""), Out: p.Output, Err: p.Output, Width: func() int { return 0 },
		Signals: func(chan<- os.Signal) func() { return func() {} },
	}
	if p.Sandbox != nil {
		s.Now = p.Sandbox.Clock.Now
	}
	return &app{Streams: s, practice: p.Sandbox, logger: slog.New(slog.DiscardHandler)}
}
