package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/spf13/cobra"
)

func newGateCommand(a *app) *cobra.Command {
	var o runOptions
	var g controller.GateRequest
	cmd := &cobra.Command{
		Use: "gate GATE NODE", Short: "Run one gate against a node", Args: checked(cobra.ExactArgs(2)),
		Long: long(`Runs a gate (safety check) once, and shows its output, its result and the measured value. The command changes nothing,
and does not wait after "retry".

GATE is a Lua file, a built-in script, or the name of a "gate" block, "check" block or "gate" task in the site. A gate
of the site gets its declared arguments and secrets. If several runbooks have a gate with the same name, use
RUNBOOK/NAME.

The exit status is 6 if the gate does not pass, and 1 if the script fails or cannot be run.

  pxrun gate replicas pve1
  pxrun gate gates/load.lua pve2 --arg max=4
  pxrun gate pxrun:zfs_health pve3 --lab`, exitOK, exitFailed, exitUnreachable, exitRefused),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			g.Gate, g.Host = args[0], args[1]
			results, err := a.controller(o.network).TryGate(ctx, o.request(a), g)
			if err != nil {
				return err
			}
			for _, r := range results {
				if err := a.showVerdict(g.Gate, r); err != nil {
					return err
				}
			}
			return exitWith(exitOfVerdicts(results))
		},
	}
	o.site.flags(cmd.Flags())
	o.network.flags(cmd.Flags())
	cmd.Flags().StringArrayVar(&g.Args, "arg", nil, "set an argument of the script, or of the runbook that contains the gate: `NAME=VALUE`; can be repeated")
	cmd.Flags().BoolVar(&g.HTTP, "http", false, "allow the script to send read-only HTTP requests")
	return cmd
}

// exitOfVerdicts ranks an error above a closed gate.
func exitOfVerdicts(results []tryout.Result) int {
	code := exitOK
	for _, r := range results {
		if _, away := errors.AsType[*transport.UnreachableError](r.Err); away {
			return exitUnreachable
		}
		switch r.Outcome {
		case tryout.Error, tryout.Skipped:
			return exitFailed
		case tryout.Retry, tryout.Fail:
			code = exitRefused
		case tryout.Pass:
		}
	}
	return code
}

// verdictObject is the result of a gate in the JSON form.
type verdictObject struct {
	Type string `json:"type"`
	Gate string `json:"gate"`
	Host string `json:"host"`
	tryout.Answer
}

func (a *app) showVerdict(gate string, r tryout.Result) error {
	r.Reading, r.Printed = a.secrets.Redact(r.Reading), lists.Map(r.Printed, a.secrets.Redact)
	if a.global.json {
		return report.WriteObject(a.Out, verdictObject{"gate", gate, r.Host, r.Answer})
	}
	verdict := strings.TrimSuffix(fmt.Sprintf("%s on %s: %s: %s", gate, r.Host, r.Outcome, r.Reading), ": ")
	for line := range strings.SplitSeq(strings.Join(append(r.Printed, verdict), "\n"), "\n") {
		if _, err := fmt.Fprintln(a.Out, report.Clean(line)); err != nil {
			return err
		}
	}
	return nil
}

// gateArguments offers the gates of the site, the built-in ones and files, and then the hosts.
func (c complete) gateArguments(cmd *cobra.Command, args []string, given string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return c.words(c.labHosts, false)(cmd, args[1:], given)
	}
	var names []string
	if doc := c.site(cmd, nil); doc != nil {
		for _, gate := range controller.SiteGates(doc) {
			names = lists.AppendNew(names, gate.Name+"\tgate")
		}
	}
	for _, s := range stock.Scripts() {
		names = append(names, schema.BuiltIn+s.Name+"\t"+s.Summary)
	}
	return starting(names, given), cobra.ShellCompDirectiveDefault
}
