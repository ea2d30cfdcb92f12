package system

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/login"
)

func TestWhichAccountsAreRefused(t *testing.T) {
	home := accountState{home: "/home/ann", facts: map[string]string{"home": "yes"}}
	group := accountState{facts: map[string]string{"group": "yes"}}
	user := accountState{exists: true, uid: 1000}
	own := accountState{exists: true, uid: 1000, login: true, groups: []string{"sudo"}, logins: &login.Guard{}}
	own.sudo.exists = true
	for _, c := range []struct {
		args  accountArgs
		state accountState
		want  string
	}{
		{accountArgs{}, accountState{}, ""},
		{accountArgs{}, home, "/home/ann already exists"},
		{accountArgs{}, group, "a group ann already exists"},
		{accountArgs{Groups: []string{"ann"}}, group, ""},
		{accountArgs{Ensure: "absent"}, home, ""},
		{accountArgs{Ensure: "absent"}, user, ""},
		{accountArgs{Ensure: "absent"}, accountState{exists: true, uid: 33}, "a system account"},
		{accountArgs{Ensure: "absent"}, accountState{exists: true, uid: 64045}, "a system account"},
		{accountArgs{Ensure: "absent"}, own, "would remove it"},
		{accountArgs{Shell: "/bin/false"}, user, ""},
		{accountArgs{Shell: "/bin/false"}, accountState{exists: true}, "need root's shell"},
		{accountArgs{Shell: "/bin/false"}, own, "would change its shell"},
		{accountArgs{Sudo: new(false)}, own, "would remove its sudo rule"},
		{accountArgs{Groups: []string{"adm"}}, own, "from the group sudo"},
	} {
		c.args.Name = "ann"
		testkit.Refused(t, c.args.refuse(c.state), c.want)
	}
}

func TestWhatIsNotUnmounted(t *testing.T) {
	table := textFile{text: "/dev/sdb1 /srv ext4 defaults 0 2\n"}
	for want, state := range map[string]mountState{
		"":                  {source: "/dev/sdb1", table: table},
		"not in /etc/fstab": {source: "/dev/sdb1"},
		"in use":            {source: "/dev/sdb1", table: table, facts: map[string]string{"users": "4711"}},
	} {
		testkit.Refused(t, mountArgs{Path: "/srv"}.refuseUnmount(state), want)
	}
}

func TestWhereNothingIsMounted(t *testing.T) {
	args := mountArgs{Path: "/mnt/pve/nas", Source: "/dev/sdb1", Type: "ext4"}
	for want, state := range map[string]mountState{
		"":                       {},
		"mounts the storage nas": {storages: []config.Section{{ID: "nas", Type: "nfs"}}},
		"does not respond":       {source: "/dev/sdb1", facts: map[string]string{"dead": "yes"}},
		"would hide images":      {facts: map[string]string{"holds": "images"}},
		"/dev/sdc1 is mounted":   {source: "/dev/sdc1", kind: "ext4"},
		"has the type xfs":       {source: "/dev/sdb1", kind: "xfs"},
	} {
		testkit.Refused(t, args.refuseMount(state), want)
	}
}

func TestNothingIsWrittenBeneathAMissingMount(t *testing.T) {
	for point, want := range map[string]string{"": "", "/srv": "/srv is not mounted", "/etc/pve": "start pve-cluster"} {
		_, err := needMount(testkit.NewTarget(t, "pve1", nil), "write", point+"/file", point)
		testkit.Refused(t, err, want)
	}
}

func TestOnlyRootsTaskEditsTheKeysOfTheCluster(t *testing.T) {
	for _, c := range []struct {
		uid             int
		otherKeys, want string
	}{
		{0, "keep", ""},
		{0, "remove", "the nodes log in to each other"},
		{1000, "keep", "the nodes log in to each other"},
	} {
		args, state := accountArgs{OtherKeys: c.otherKeys}, accountState{exists: true, uid: c.uid}
		have := textFile{path: clusterKeys, exists: true}
		_, err := args.planKeyFile(t.Context(), testkit.NewTarget(t, "pve1", nil), state, clusterKeys, have, slices.Clone)
		testkit.Refused(t, err, c.want)
	}
}
