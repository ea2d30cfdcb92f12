package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

func TestEndOfSupport(t *testing.T) {
	const major, ceph, update = "pxrun apply major_upgrade", "pxrun apply ceph_upgrade --arg to=", "update pxrun"
	for name, c := range map[string]struct {
		today, pve, ceph string
		want             []string
	}{
		"91 days before":   {"2026-06-01", "8.4.1", "19.2.3", nil},
		"90 days before":   {"2026-06-02", "8.4.1", "19.2.3", []string{"support:pve-8", major}},
		"not announced":    {"2040-01-01", "9.1.1", "", nil},
		"unread":           {"2040-01-01", "", "", nil},
		"only Ceph":        {"2026-01-01", "8.4.1", "18.2.4", []string{"support:ceph-18", ceph + "squid"}},
		"Proxmox VE first": {"2027-01-01", "8.4.1", "19.2.3", []string{"support:pve-8", major, "support:ceph-19", major + ", then " + ceph + "tentacle"}},
		"no successor":     {"2040-01-01", "9.2.1", "20.2.4", []string{"support:ceph-20", update}},
		"newer":            {"2020-01-01", "98.0.1", "99.2.0", []string{"support:pve-98:newer", update, "support:ceph-99:newer", update}},
	} {
		today, err := time.Parse(time.DateOnly, c.today)
		require.NoError(t, err)
		n := Node{answers: frame.Of(map[string]frame.Answer{"h_ceph_installed": {Text: []byte(c.ceph)}})}
		n.Time = today
		n.Packages = map[string]string{"pve-manager": c.pve}
		u := &Maintenance{}
		u.support(n)
		u.support(n) // a second node adds nothing
		var got []string
		for _, f := range (Report{Maintenance: u}).Problems(checks.Policy{}) {
			require.True(t, f.Problem().Acceptable(), name)
			got = append(got, f.Name, f.Remedy)
		}
		require.Equal(t, c.want, got, name)
	}
}
