package sshx_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestScenarioAnInstallationIsNeverKilled(t *testing.T) {
	const goesOn = "the package installation is still in progress (apt-get, process"
	for name, tt := range map[string]struct {
		on, script, end, says string
		own                   bool
	}{
		"timeout":                  {"pve1", "sh /root/work", "timeout", goesOn, false},
		"interrupt":                {"pve1", "sh /root/work | cat", "cancel", goesOn, false},
		"cut":                      {"pve1", "sh /root/work", "cut", "connection lost", false},
		"timeout in a session":     {"pve1", "sh /root/work", "timeout", goesOn, true},
		"interrupt in a container": {"inside", "pct exec 200 -- sh /root/work", "cancel", goesOn, false},
		"cut in a container":       {"inside", "pct exec 200 -- sh /root/work", "cut", "connection lost", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				target := labkit.New(t, 1, func(s *lab.Spec) {
					s.Hosts[0].Guests = []guest.Spec{{ID: 200, Type: "lxc", System: "inside"}}
					s.Hosts = append(s.Hosts, lab.HostSpec{Name: "inside", Address: "192.0.2.50"})
				})
				require.NoError(t, target.Lab.AddUpdates([]string{tt.on}, "libc"))
				target.Must("pve1", "pct start 200")
				target.Must(tt.on, "apt-get update; echo 'apt-get -y upgrade && echo more && touch /root/done' >/root/work")
				target.Fault(lab.Fault{Kind: "slow", Phase: "apt:setup", Value: "100s"})
				dialer := labkit.SSH(t, target.Lab)
				dial := func() transport.Conn {
					c, err := dialer.Dial(t.Context(), inventory.Host{Name: "pve1", Address: "192.0.2.11"})
					require.NoError(t, err)
					return c
				}

				first := dial()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				switch tt.end {
				case "cancel":
					time.AfterFunc(40*time.Second, cancel)
				case "cut":
					time.AfterFunc(40*time.Second, func() { first.Close() })
				}
				_, err := first.Run(ctx, transport.Command{Script: tt.script, Mutates: true, Sheltered: true, Own: tt.own})
				require.ErrorContains(t, err, tt.says)
				require.NoError(t, first.Close())

				var warning string
				next := transport.Command{Script: "sleep 999", Mutates: true, Sheltered: true, Timeout: time.Second}
				next.Warn = func(text string) { warning = text }
				_, err = dial().Run(t.Context(), next)
				require.ErrorContains(t, err, "killed after 1s", "what installs nothing is killed")
				require.Contains(t, warning, "waiting for it to finish")
				require.Empty(t, target.Must(tt.on, "dpkg --audit; cat /root/done"))
			})
		})
	}
}
