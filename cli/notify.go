package cli

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/spf13/cobra"
)

func newNotifyCommand(a *app) *cobra.Command {
	var o siteOptions
	var hosts networkOptions
	cmd := &cobra.Command{
		Use: "notify", Short: "Test the site's notifications",
		Long: long(`Commands for the site's "notify" blocks, which define who receives messages about runs and schedules. See
docs/guides/notifications.md.`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	test := &cobra.Command{
		Use: "test [NAME...]", Short: "Send a test message to each notify block",
		Long: long(`Sends a test message through the named "notify" blocks, or through all, whatever events they subscribe to. The command
fails if a message was not accepted. It contacts your nodes only for a block with the URL proxmox://.

  pxrun notify test -i .
  pxrun notify test pager -i . --json`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			return runNotifyTest(ctx, a, o, hosts, names)
		},
	}
	o.flags(test.Flags())
	hosts.flags(test.Flags())
	cmd.AddCommand(test)
	return cmd
}

// notifyTestObject is the result for one block in JSON.
type notifyTestObject struct {
	Type  string `json:"type"`
	Name  string `json:"name"`
	Sent  bool   `json:"sent"`
	Error string `json:"error,omitempty"`
}

func runNotifyTest(ctx context.Context, a *app, o siteOptions, hosts networkOptions, names []string) error {
	r := o.request(a)
	r.Lab = hosts.lab
	deliveries, err := a.controller(hosts).NotifyTest(ctx, r, names)
	if err != nil {
		return err
	}
	var outcome error
	for _, d := range deliveries {
		result, text := notifyTestObject{Type: "notify_test", Name: d.Name, Sent: d.Err == nil}, "sent"
		if d.Err != nil {
			result.Error = a.secrets.Redact(d.Err.Error())
			text, outcome = "not sent: "+report.Clean(result.Error), exitWith(exitFailed)
		}
		if a.global.json {
			err = report.WriteObject(a.Out, result)
		} else {
			_, err = fmt.Fprintf(a.Out, "%s: %s\n", d.Name, text)
		}
		if err != nil {
			return err
		}
	}
	return outcome
}
