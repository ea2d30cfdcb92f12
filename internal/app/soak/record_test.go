package soak_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/stretchr/testify/require"
)

const image = "proxmox-kernel-6.1-pve-signed"

func upgradeAt(second int64, boot, kernel string, versions map[string]string) soak.Upgrade {
	u := soak.Upgrade{Ended: time.Unix(second, 0)}
	u.Fingerprint, u.Baseline.Nodes = u.Ended.String(), map[string]incident.NodeBaseline{"pve1": {At: u.Ended, Boot: boot}}
	versions[image] = "6.1"
	u.Installed.Add("pve1", kernel, versions)
	return u
}

func TestWhatTheNextUpgradeLeavesOfASoak(t *testing.T) {
	type has = map[string]string
	first := upgradeAt(1, "a", "6.1-pve", has{"qemu": "1", "tzdata": "1"})
	for name, c := range map[string]struct {
		next                 soak.Upgrade
		mark, soak, incident bool
	}{
		"nothing":          {upgradeAt(2, "a", "6.1-pve", has{"qemu": "1", "tzdata": "1"}), true, true, true},
		"htop":             {upgradeAt(2, "a", "6.1-pve", has{"qemu": "1", "htop": "1"}), true, true, true},
		"a reboot":         {upgradeAt(2, "b", "6.1-pve", has{"qemu": "1"}), false, true, true},
		"another package":  {upgradeAt(2, "a", "6.1-pve", has{"qemu": "1", "tzdata": "2"}), false, false, true},
		"one suspect":      {upgradeAt(2, "a", "6.1-pve", has{"qemu": "2"}), false, false, true},
		"all the suspects": {upgradeAt(2, "b", "6.2-pve", has{"qemu": "2"}), false, false, false},
	} {
		var r soak.Record
		r.AdvanceTo(first)
		r.Remember([]incident.Incident{{Name: "boot:pve1@1", Packages: []string{"qemu 1", image + " 6.1"}}}, false)
		r.AdvanceTo(c.next)
		require.Equal(t, c.mark, r.Baseline.Nodes["pve1"].At.Equal(first.Ended), name)
		require.Equal(t, c.soak, r.Fingerprint == first.Fingerprint, name)
		require.Equal(t, c.incident, len(r.OpenIncidentsWith(nil)) > 0, name)
	}
}

func TestAnAcceptedIncidentHoldsAgainWhenItRepeats(t *testing.T) {
	once, again := []incident.Incident{{Name: "boot:pve1@1"}}, []incident.Incident{{Name: "boot:pve1@2"}}
	var r soak.Record
	r.Remember(once, false)
	r.Accept(once, checks.Policy{}.WithIncidents([]string{"boot:pve2"}))
	r.Accept(once, checks.PolicyOf([]checks.Acceptance{{Name: "boot:pve1", Place: "site.hcl:1"}}, ""))
	require.Equal(t, once, r.OpenIncidentsWith(once))
	r.Accept(once, checks.PolicyOf(checks.FromFlags([]string{"boot:pve1"}), ""))
	require.Empty(t, r.OpenIncidentsWith(once))
	require.Equal(t, again, r.OpenIncidentsWith(again))
}

func TestAStateIsRememberedOnlyBeforeTheMarkIsReplaced(t *testing.T) {
	found := []incident.Incident{
		{Name: "redundancy:pve1:zfs", Seen: true}, {Name: "unread:pve2", Kind: incident.Unread, Seen: true},
	}
	var r soak.Record
	r.Remember(found, false)
	require.Empty(t, r.Open)
	r.Remember(found, true)
	require.Equal(t, found[:1], r.Open)
}
