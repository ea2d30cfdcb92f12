package scripts

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// variedGuests makes two nodes with guests of each kind and state, and with more guests under HA, in a pool and with replication jobs.
func variedGuests(t *testing.T, more int) (*labkit.Target, *cluster, *atomic.Int64) {
	target := labkit.New(t, 2, func(s *lab.Spec) {
		s.Hosts[0].Guests = []labguest.Spec{
			{ID: 100, Name: "db", Running: true}, {ID: 101, Name: "db.old", Running: true}, {ID: 102, Name: "twin"}, {ID: 103, Name: "100"},
			{ID: 1000, Name: "twin", Type: "lxc", Running: true, Tags: []string{"a"}}, {ID: 1100, Name: "dbxold"},
		}
		for i := range more {
			s.Hosts[0].Guests = append(s.Hosts[0].Guests, labguest.Spec{ID: 2000 + i})
		}
	})
	target.Form()
	var script strings.Builder
	for i := range more {
		fmt.Fprintf(&script, `printf 'vm: %d\n\tstate stopped\n\n' >>/etc/pve/ha/resources.cfg
			printf 'local: %[1]d-0\n\ttarget pve2\n\tdisable\n\n' >>/etc/pve/replication.cfg; members=$members,%[1]d`+"\n", 2000+i)
	}
	target.Must("pve1", "mkdir -p /etc/pve/ha\n"+script.String()+`set -e
		qm migrate 102 pve2; ha-manager add vm:100; ha-manager add ct:1000
		printf 'pool:one::100,1000%s::\npool:two:100:1100::\n' "$members" >>/etc/pve/user.cfg
		printf 'local: 1100-0\n\ttarget pve2\n\tdisable\n\n' >>/etc/pve/replication.cfg`)
	target.Eventually("pve1", `[ "$(ha-manager status | grep -c '^service.*started')" = 2 ]`)
	received := new(atomic.Int64)
	c := &cluster{live: true, wanted: &inventory.Cluster{Nodes: []string{"pve1", "pve2"}}}
	c.connect = func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := target.Conn(ctx, host)
		return transport.Intercept(conn, func(ctx context.Context, cs []transport.Command, send transport.Send) ([]transport.Result, error) {
			results, err := send(ctx, cs)
			for _, r := range results {
				received.Add(int64(len(r.Stdout)))
			}
			return results, err
		}), err
	}
	return target, c, received
}

func TestASingleGuestIsReadAsTheListHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target, c, _ := variedGuests(t, 1)
		target.Must("pve1", "qm stop 101") // The cluster's list does not know that yet.
		for live, status := range map[bool]string{false: "running", true: "stopped"} {
			c.live = live
			require.Equal(t, status, c.FindGuests(t.Context(), 101.0)[0]["status"])
		}
		c.live = true
		all, err := c.Guests(t.Context())
		require.NoError(t, err)
		site, err := c.ask(t.Context(), "pve1")
		require.NoError(t, err)
		for i, listed := range site.Guests {
			require.Equal(t, all[i:i+1], c.FindGuests(t.Context(), float64(listed.ID)))
			d, err := c.Guest(all[i]).(*scriptGuest).locate(t.Context())
			require.NoError(t, err)
			require.Equal(t, listed.Managed, d.Managed)
			require.Equal(t, listed.Jobs, d.Jobs)
			require.Equal(t, all[i]["status"] != "stopped", d.Running())
		}
		for name, want := range map[string][]lua.Value{"db": {100}, "db.old": {101}, "twin": {102, 1000}, "100": {100, 103}, "it's": nil} {
			var ids []lua.Value
			for _, fields := range c.FindGuests(t.Context(), name) {
				ids = append(ids, fields["id"])
			}
			require.ElementsMatch(t, want, ids, name)
		}

		target.Must("pve1", `printf '{"service_status":{"vm:100":{"state":"sta' >/etc/pve/ha/manager_status`)
		conn, err := target.Conn(t.Context(), "pve1")
		require.NoError(t, err)
		_, err = guest.ReadDetail(t.Context(), "pve1", conn, 100)
		require.ErrorContains(t, err, "cannot read the HA state")
	})
}

func TestTheAnswersAboutAGuestDoNotGrowWithTheCluster(t *testing.T) {
	bytesWith := func(more int) (size int64) {
		synctest.Test(t, func(t *testing.T) {
			_, c, received := variedGuests(t, more)
			script, problems := lua.New(nil).Compile("x.lua", []byte(`for _, g in ipairs({100, "db.old"}) do assert(cluster():guest(g):config().name) end`))
			require.Empty(t, problems)
			_, err := script.Run(t.Context(), lua.Call{API: lua.Declare(lua.Environment{Cluster: c})})
			require.NoError(t, err)
			size = received.Load()
		})
		return size
	}
	require.InDelta(t, bytesWith(0), bytesWith(60), 100)
}
