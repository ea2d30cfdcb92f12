package scripts

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestGuestMethodsInHooksAndGates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 2, func(s *lab.Spec) {
			s.Hosts[0].Guests = []guest.Spec{
				{ID: 100, System: "inside", Options: map[string]string{"cipassword": "hash"}},
				{ID: 101, Lock: "backup"}, {ID: 102, Deaf: true}, {ID: 103, Options: map[string]string{"scsi0": "/dev/sdb"}}, {ID: 200, Type: "lxc", System: "inside"},
			}
			s.Hosts = append(s.Hosts, lab.HostSpec{Name: "inside", Address: "192.0.2.50"})
		})
		target.Form()
		run := func(changes bool, src string) error {
			script, problems := lua.New(nil).Compile("x.lua", []byte("local c = cluster() local g = c:guest(100) "+src))
			require.Empty(t, problems)
			_, err := script.Run(t.Context(), newCall(target, access{changes: changes}, nil, 0))
			return err
		}
		require.NoError(t, run(true, `
			g.host:run("qm migrate 100 pve2")
			for _, g in ipairs({g, c:guest(200)}) do
				assert(g:start() and not g:start() and g.status == "running")
				local options = {description = "it's: ü\n[x]", memory = 1024, onboot = true}
				assert(g:set(options) and not g:set(options) and g:config().description == options.description)
				assert(g:snapshot("s1", {description = "a\nb"}) and not g:snapshot("s1") and g:snapshots()[1].description == "a\nb")
				assert(g:delete_snapshot("s1") and not g:delete_snapshot("s1"))
				local r = g:run("cat; echo e >&2; exit 3", {stdin = "grün €", check = false})
				assert(r.stdout == "grün €" and r.stderr == "e" and r.exit == 3)
			end
			assert(g.host.name == "pve2" and g:config({current = true}).memory == "512" and not g:config().cipassword)`))
		require.ErrorContains(t, run(true, `g:run("false")`), "vm 100: exit 1")
		require.ErrorContains(t, run(true, `c:guest(101):snapshot("s1")`), "is locked (backup)")
		require.ErrorContains(t, run(true, `c:guest(103):snapshot("s1")`), "vm 103 (guest103) cannot have snapshots")
		require.ErrorContains(t, run(true, `g = c:guest(102) g:start() g:shutdown({timeout = 2})`), "guest:shutdown")
		require.NoError(t, run(true, `assert(c:guest(102):shutdown({timeout = 2, force = true}))`))
		require.ErrorContains(t, run(true, `g = c:guest(102) g.host:run("qm destroy 102") g:start()`), "no such guest")

		require.NoError(t, run(false, `assert(g:query("hostname") == "inside" and c:api("/nodes/pve2/qemu")[1].vmid == 100)`))
		require.ErrorContains(t, run(false, `c:api("/nothing")`), "No 'get' handler")
		for _, call := range []string{`g:shutdown()`, `g:set({cores = 2})`, `g:run("true")`, `g:query("systemctl stop ssh")`, `g.host:query("qm stop 100")`} {
			require.ErrorContains(t, run(false, call), "read-only", call)
		}

		target.Must("pve2", `printf '#!/bin/sh\n' >/usr/local/sbin/qm; chmod +x /usr/local/sbin/qm`)
		require.ErrorContains(t, run(true, `g:snapshot("s2")`), "had no effect")
	})
}
