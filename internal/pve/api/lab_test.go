package api_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestCallsOverSSHGiveTheSameByBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		labkit.SkipIfQuick(t)
		l, err := lab.New(lab.Spec{Seed: 1, Hosts: []lab.HostSpec{{Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8"}}})
		require.NoError(t, err)
		defer l.Close()
		d := labkit.SSH(t, l)

		user := api.Join("/access/users", "ann@pve")
		calls := []api.Call{
			{
				Method: http.MethodPost, Path: "/access/users", Params: url.Values{"userid": {"ann@pve"}, "comment": {"grüß €"}},
				Secrets: map[string][]secret.String{"password": {secret.New("-long enough")}},
			},
			api.Get(user, nil),
			{Method: http.MethodDelete, Path: user},
			api.Get(user, nil),
			api.Get("/version", url.Values{"foo": {"1"}}),
			api.Get("/nothing", nil),
		}
		// session makes the calls over a new connection, after a script.
		session := func(script string) (answers []string, slow error) {
			raw, err := d.Dial(t.Context(), inventory.Host{Name: "pve1", Address: "192.0.2.11"})
			require.NoError(t, err)
			conn := api.Serve(raw, "pve1", func(why error) { slow = why })
			defer func() { require.NoError(t, conn.Close()) }()
			r, err := conn.Run(t.Context(), transport.Command{Script: script, Mutates: true})
			require.NoError(t, err)
			require.Zero(t, r.Exit)
			for _, c := range calls {
				var answer json.RawMessage
				if err := api.Do(t.Context(), conn, c, &answer); err != nil {
					answer = []byte(err.Error())
				}
				answers = append(answers, string(answer))
			}
			return answers, slow
		}

		fast, slow := session("true")
		require.NoError(t, slow)
		require.Equal(t, "null", fast[0])
		require.Contains(t, fast[1], `"comment":"grüß €"`)
		require.Contains(t, fast[3], "no such user")
		require.Equal(t, map[string]int{"perl": 1}, l.PerlStarts())

		answers, slow := session("systemctl stop pveproxy")
		require.ErrorContains(t, slow, "connect to 127.0.0.1:8006")
		require.Equal(t, fast, answers)

		_, err = l.AddFault(lab.Fault{Kind: "no-forwarding", Target: "pve1"})
		require.NoError(t, err)
		answers, slow = session("systemctl start pveproxy")
		require.ErrorContains(t, slow, "AllowTcpForwarding")
		require.Equal(t, fast, answers)
	})
}
