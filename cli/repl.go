package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/cli/internal/lineedit"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/lua"
	"github.com/sourcegraph/conc"
	"github.com/spf13/cobra"
)

func newReplCommand(a *app) *cobra.Command {
	var o runOptions
	changes := false
	cmd := &cobra.Command{
		Use: "repl -i PATH", Short: "Try Lua on the hosts of a site, line by line",
		Long: long(`Opens a prompt with the functions of a Lua runbook. See docs/guides/lua-runbooks.md. An incomplete statement continues
on the next line. Local variables stay defined.

By default the prompt is read-only, and a task only shows what it would change. With --changes, pxrun makes each change
after you approve it. The session is then recorded and locks the cluster, like any other run.

Tab completes names, and the arrow keys recall earlier lines. ?hosts shows the help of the function hosts. Ctrl-C stops
the running statement, and Ctrl-D exits.`, exitOK, exitFailed, exitInterrupted),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runRepl(cmd.Context(), a, o, changes)
		},
	}
	o.scriptFlags(cmd.Flags())
	cmd.Flags().BoolVar(&changes, "changes", false, "allow changes to hosts")
	cmd.Flags().DurationVar(&o.Script.Timeout, "timeout", controller.ScriptTime, "stop a statement after this `TIME`")
	return cmd
}

func runRepl(ctx context.Context, a *app, o runOptions, changes bool) error {
	if a.global.json {
		return invalid("repl is interactive and does not support --json; use: pxrun run FILE --json")
	}
	a.still = true
	r := &repl{app: a, check: !changes, signals: controller.NewInterrupts()}
	c := a.controller(o.network)
	if c.Prompter != nil {
		c.Prompter = prompter{a, r.ask}
	}
	return c.Interact(ctx, o.request(a), changes, r.signals, func(p *controller.Prompt) (err error) {
		r.Prompt = p
		if r.lines, err = a.lines(); err != nil {
			return err
		}
		return r.loop()
	})
}

// lines reads from the terminal, or else what comes from a file or pipe.
func (a *app) lines() (lineedit.Reader, error) {
	if !a.InTerminal || a.Raw == nil {
		return lineedit.Pipe(a.In), nil
	}
	dir, err := a.stateDir()
	if err != nil {
		return nil, err
	}
	tty := lineedit.Terminal{In: a.In, Out: a.Out, Raw: a.Raw, Width: a.Width}
	return lineedit.Edit(tty, filepath.Join(dir, "repl_history"), a.secrets.Redact)
}

// repl is a prompt under way.
type repl struct {
	*controller.Prompt
	app     *app
	check   bool
	lines   lineedit.Reader
	signals *controller.Interrupts
}

var question = lazy.Compile(`^\s*\?\s*([\w.:]*)\s*$`)

func (r *repl) loop() error {
	r.greet()
	failed := false
	text := ""
	for r.Context().Err() == nil {
		line, err := r.lines.Read(text != "", r.Lua.Complete)
		switch {
		case errors.Is(err, lineedit.ErrCancelled):
			text = ""
			continue
		case errors.Is(err, io.EOF):
			if failed && !r.app.InTerminal {
				return exitWith(exitFailed)
			}
			return nil
		case err != nil:
			return err
		}
		if word := strings.TrimSpace(line); text == "" && (word == "exit" || word == "quit") {
			return nil
		}
		if asked := question.FindStringSubmatch(line); asked != nil && text == "" {
			r.explain(asked[1])
			continue
		}
		text += line + "\n"
		err = r.run(text)
		if errors.Is(err, lua.ErrIncomplete) {
			continue
		}
		text = ""
		if err != nil {
			failed = true
			r.tellError(err)
		}
	}
	return nil
}

func (r *repl) ask(_ context.Context, question string) (string, error) {
	answer, err := r.lines.Ask(question)
	if err != nil {
		return "", errNobody
	}
	return answer, nil
}

func (r *repl) greet() {
	if !r.app.InTerminal || r.app.global.quiet {
		return
	}
	where := report.Count(len(r.Book.Site.Hosts), "host")
	if r.Book.Cluster != nil {
		where = "cluster " + r.Book.Cluster.Name + ", " + where
	}
	how := "Read-only; --changes allows changes."
	if !r.check {
		how = "Each change needs your approval."
	}
	r.say(r.app.Err, r.app.look().Fold(fmt.Sprintf("Lua on %s. %s Tab completes names, ?hosts shows help, Ctrl-D exits.", where, how)))
}

// say writes a text, without secrets and control characters.
func (r *repl) say(w io.Writer, text string) {
	_, _ = fmt.Fprintln(w, report.Clean(r.app.secrets.Redact(text)))
}

func (r *repl) tellError(err error) {
	switch {
	case !errors.Is(err, errInterrupted):
		r.say(r.app.Err, err.Error())
	case r.check:
		r.say(r.app.Err, "\nInterrupted.") // behind the terminal's ^C
	}
}

func (r *repl) explain(name string) {
	if text := r.API.Help(name); text != "" {
		r.say(r.app.Out, r.app.look().Fold(strings.TrimSuffix(text, "\n")))
		return
	}
	var all []string
	for i := range r.API.Funcs {
		all = append(all, r.API.Funcs[i].Name)
	}
	r.say(r.app.Out, r.app.look().Fold("Type ? and a function name, such as ?host:run or one of "+list(all)+"."))
}

// run runs what was written, and shows its values.
func (r *repl) run(text string) error {
	r.app.console.interrupted.Store(false)
	line, over := r.hear()
	defer over()
	values, err := r.Eval(line, text)
	for _, v := range values {
		r.say(r.app.Out, lua.Show(v))
	}
	return err
}

// hear listens for interrupts while a line runs. The first one ends the line, once the change under way is done; the second one ends
// everything at once.
func (r *repl) hear() (line context.Context, over func()) {
	line, cancel := context.WithCancelCause(r.Context())
	signals, done := make(chan os.Signal, 2), make(chan struct{})
	stop := r.app.Signals(signals)
	var ears conc.WaitGroup
	ears.Go(func() {
		for n := 0; n < 2; {
			select {
			case sig := <-signals:
				if repeatedHangup(sig, n) {
					continue
				}
				if n++; n == 1 && !r.check {
					r.say(r.app.Err, "\nInterrupted: finishing the changes in progress. Interrupt again to stop immediately and exit.")
				}
				cancel(errInterrupted)
			case <-done:
				return
			}
		}
		r.signals.C <- struct{}{}
		r.signals.C <- struct{}{}
	})
	return line, func() {
		stop()
		close(done)
		ears.Wait()
		cancel(nil)
	}
}
