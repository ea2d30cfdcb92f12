package infra

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestANodeServesItsClients(t *testing.T) {
	const disk, bound = "scsi0: tank:a", "hostname: a\nmp0: /m/a,mp=/a"
	for name, c := range map[string]struct {
		answer, client, host string
		harmed               bool
	}{
		"cluster address":   {"server nas.lan 192.0.2.11", disk, "pve1", true},
		"second address":    {"server nas.lan 10.0.0.1", disk, "pve1", true},
		"LVM on iSCSI":      {"server [2001:db8::6]:3260 2001:db8::6", "scsi0: vg:a", "pve1", true},
		"bind mount":        {"mount /m 10.0.0.1", bound, "pve1", true},
		"directory storage": {"mount /mnt/pve/tank/sub 10.0.0.1", "scsi0: sub:a", "pve1", true},
		"similar path":      {"mount /m/ab 10.0.0.1", bound, "pve1", false},
		"only an image":     {"server nas.lan 10.0.0.1", "ide2: tank:iso/a.iso,media=cdrom", "pve1", false},
		"external":          {"server nas.lan 10.0.0.9\nmount /m 10.0.0.9", disk, "nas.lan", false},
		"routed mesh":       {"server nas.lan 10.0.0.1 routed", disk, "", false},
		"loopback":          {"server nas.lan 127.0.0.1", disk, "", false},
		"address on both":   {"own - 10.0.0.1\nserver nas.lan 10.0.0.1", disk, "", false},
	} {
		site := siteOf(c.client)
		site.Members = &pve.Members{Cluster: &pve.MemberCluster{}, Nodes: []pve.Member{{Name: "pve1", IP: "192.0.2.11"}, {Name: "pve2"}}}
		first, _ := Parse("pve1", transport.Result{Stdout: []byte("own - 10.0.0.1\nown - 2001:db8::6\nown - 127.0.0.1")})
		locations, _ := Parse("pve2", transport.Result{Stdout: []byte(c.answer)})
		locations = append(locations, first...)
		s := New(site, nil)
		s.Exports = FindExports(site, locations)
		for at, want := range map[string]bool{"pve2": c.harmed, "pve1": false, "": false} {
			o := s.WithNodeDown(Outage{}, "pve1", func(guest.Guest) string { return at })
			require.Equal(t, want, len(o.Harms) > 0, "%s, client on %q", name, at)
		}
		hosts := ""
		for host := range FindHosts(site, locations) {
			hosts += host
		}
		require.Equal(t, c.host, hosts, name)
	}
}
