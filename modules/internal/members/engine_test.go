package members_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

// The engine is told of no secret here, so only the client keeps them out of its events.
func TestCallsThroughTheEngineUnderSudo(t *testing.T) {
	for _, way := range []string{"https", "pvesh"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				labkit.SkipIfQuick(t)
				l, err := lab.New(lab.Spec{Seed: 1, Hosts: []lab.HostSpec{{
					Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8", Guests: []guest.Spec{{ID: 100, Running: true}},
					Users: []lab.UserSpec{{Name: "ops", Sudo: "nopasswd"}},
				}}})
				require.NoError(t, err)
				defer l.Close()
				if way == "pvesh" {
					_, err = l.AddFault(lab.Fault{Kind: "no-forwarding", Target: "pve1"})
					require.NoError(t, err)
				}

				const password = "a long password"
				var token struct{ Value string }
				var failedTask error
				user := api.Call{
					Method: http.MethodPost, Path: "/access/users", Params: url.Values{"userid": {"ann@pve"}},
					Secrets: map[string][]secret.String{"password": {secret.New(password)}},
				}
				apply := func(ctx context.Context, target module.Target) error {
					require.NoError(t, members.Call(ctx, target, "pve1", user, nil))
					failedTask = members.Call(ctx, target, "pve1", api.Call{Method: http.MethodPost, Path: "/nodes/pve1/qemu/100/status/start"}, nil)
					return members.Call(ctx, target, "pve1", api.Call{Method: http.MethodPost, Path: "/access/users/ann@pve/token/ci", SecretAnswer: true}, &token)
				}
				events, slow := applyOnLab(t, l, func(ctx context.Context, target module.Target, _ struct{}) ([]module.Change, error) {
					conn, err := target.Conn(ctx, "pve1")
					require.NoError(t, err)
					require.ErrorAs(t, api.Do(ctx, conn, user, nil), new(*transport.ReadOnlyError))
					if err := api.Do(ctx, conn, api.Get("/access/users/ann@pve", nil), nil); !api.Says(err, "no such user") {
						return nil, err
					}
					return []module.Change{{ID: "ann", Summary: "create ann", Apply: apply}}, nil
				})

				require.Equal(t, way == "pvesh", slow)
				require.ErrorContains(t, failedTask, "the task failed: VM 100 already running")
				require.Contains(t, events, "pvesh create /access/users --userid ann@pve")
				require.NotEmpty(t, token.Value)
				for _, hidden := range []string{password, token.Value, "PVE:root@pam"} {
					require.NotContains(t, events, hidden)
				}
			})
		})
	}
}

// applyOnLab applies one task over SSH, and returns its events and whether pvesh was needed.
func applyOnLab(t *testing.T, l *lab.Lab, plan func(context.Context, module.Target, struct{}) ([]module.Change, error)) (events string, slow bool) {
	t.Helper()
	d := labkit.SSH(t, l)
	site := &inventory.Site{Hosts: []inventory.Host{{
		Name: "pve1", Address: "192.0.2.11", SSH: inventory.SSH{User: "ops", Become: inventory.Become{Method: "sudo"}},
	}}}
	rb := &engine.Runbook{Name: "r", Site: site, Steps: []engine.Step{&engine.Task{
		Path: "r/t", Name: "t", Module: module.Define(module.Spec{Name: "calls"}, module.Funcs[struct{}, struct{}]{Plan: plan}),
		Hosts: func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{"pve1"}, nil, nil },
		Args:  func(engine.Scope) (any, *engine.Unknown, diag.List) { return &struct{}{}, nil, nil },
	}}}
	var told transcript
	e := engine.New(engine.Config{
		RunID: "run1", Bus: event.NewBus(event.BusConfig{Run: "run1", Sinks: []event.Sink{&told}}),
		Dial: func(ctx context.Context, h inventory.Host) (transport.Conn, error) {
			conn, err := d.Dial(ctx, h)
			if err != nil {
				return nil, err
			}
			return api.Serve(conn, h.Name, func(error) { slow = true }), nil
		},
	})
	defer func() { require.NoError(t, e.Close()) }()
	p, problems := e.Plan(t.Context(), rb)
	require.False(t, problems.HasErrors(), "%v", problems)
	_, err := e.Apply(t.Context(), rb, p)
	require.NoError(t, err)
	return told.String(), slow
}

type transcript struct{ strings.Builder }

func (s *transcript) Handle(_ context.Context, e event.Event) error {
	text, err := json.Marshal(e)
	fmt.Fprintf(s, "%s\n", text)
	return err
}

func (*transcript) Close() error { return nil }
