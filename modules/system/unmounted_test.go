package system

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func afterIntent(t *testing.T, intent any) module.Target {
	change := module.Change{Host: "pve1", Action: module.Create, Intent: intent}
	return forecast.After(testkit.NewTarget(t, "pve1", nil), forecast.Own(forecast.Mounts, change))
}

func TestAWriteKnowsWhatEarlierTasksMount(t *testing.T) {
	for _, c := range []struct {
		bareNow string
		earlier forecast.MountPoints
		want    string
	}{
		{"/srv", forecast.MountPoints{Mounted: []string{"/srv"}}, ""},
		{"/srv", forecast.MountPoints{Freed: []string{"/srv"}}, ""},
		{"/srv", forecast.MountPoints{Mounted: []string{"/srv2"}}, "/srv is not mounted"},
		{"", forecast.MountPoints{Bare: []string{"/srv"}}, "/srv is not mounted"},
		{"", forecast.MountPoints{Bare: []string{"/srv"}, Mounted: []string{"/srv/a"}}, ""},
	} {
		_, err := needMount(afterIntent(t, c.earlier), "write", "/srv/a/file", c.bareNow)
		testkit.Refused(t, err, c.want)
	}
}

func TestAMountKnowsWhatEarlierTasksPutThere(t *testing.T) {
	for _, c := range []struct {
		earlier any
		hidden  bool
	}{
		{forecast.Path{File: "/home/a/file"}, true},
		{forecast.Path{File: "/home/a"}, false},
		{forecast.Home("/home/a"), true},
		{forecast.Home("/home/ab"), false},
		{forecast.MountPoints{Mounted: []string{"/home/a/inner"}}, true},
		{forecast.MountPoints{Mounted: []string{"/home"}}, false},
	} {
		require.Equal(t, c.hidden, plannedBelow(afterIntent(t, c.earlier), "/home/a") != "", "%v", c.earlier)
	}
}

func TestAMountNeedsItsOrigin(t *testing.T) {
	canned.Table{
		"a bind":    {Args: `source = "/safe/a"; type = "none"; options = ["bind"]`, Refused: "/safe is not mounted"},
		"an image":  {Args: `source = "/safe/a"; type = "ext4"`, Refused: "/safe is not mounted"},
		"a layer":   {Args: `source = "x"; type = "overlay"; options = ["upperdir=/safe/a"]`, Refused: "/safe is not"},
		"elsewhere": {Args: `source = "/srv/a"; type = "ext4"`, Plans: "mount /mnt/x"},
	}.Run(t, newMount(), `path = "/mnt/x"`, canned.Says(canned.Anything, ""),
		canned.Says("read a text file", "/etc/fstab\n1\n"), canned.Says("inspect a mount point", "real /mnt/x\n"),
		canned.Says("present /safe/a$", "real /mnt/x\nlacks /safe\n"))
}

func TestTheKeyOfADataSetStays(t *testing.T) {
	const refusal, allowed = "is the key of the data set tank/a", `; allow_in_use = ["key tank/a"]`
	node := canned.All(canned.Says(canned.Anything, ""), canned.Read("keys", "tank/a\tfile:///srv/key\n"),
		canned.Says("state of a path", "in /srv\nkeys yes\nfile\n600 root root 0 0 4\n"+strings.Repeat("0", 64)),
		canned.Says("read a text file", "keys yes\n/srv/key\n1\nold\n"))
	canned.Table{
		"removed":      {Args: `state = "absent"`, Refused: refusal},
		"overwritten":  {Args: `content = "new"`, Refused: refusal},
		"allowed":      {Args: `content = "new"` + allowed, Plans: "content"},
		"copied first": {Args: `state = "absent"` + allowed, Does: "copy a key.*/srv/key.*rm "},
		"a crypt device's": {
			Args: `content = "new"` + allowed, Given: canned.Read("tables", "/etc/crypttab:safe /dev/sdb /srv/key\n"),
			Refused: "the key of safe",
		},
		"another line end": {
			Args: `content = "old\n"`, Plans: canned.Nothing,
			Given: canned.Says("state of a path", "in /srv\nkeys yes\nfile\n600 root root 0 0 3\n"+textContent([]byte("old"), false).sum),
		},
		"its mode": {Args: `mode = "0400"`, Plans: "mode"},
		"no key":   {Args: `content = "new"`, Given: canned.Read("keys", "tank/a\tfile:///k\n"), Plans: "content"},
	}.Run(t, newFile(), `path = "/srv/key"`, node)
	canned.Table{
		"edited":          {Args: `line = "new"`, Refused: refusal},
		"an allowed edit": {Args: `line = "new"` + allowed, Plans: "set a line"},
		"without a copy":  {Args: `line = "new"` + allowed, Given: canned.Fails("copy a key", "full"), Fails: "copy the key"},
		"as it is":        {Args: `line = "old"`, Plans: canned.Nothing},
	}.Run(t, newLine(), `path = "/srv/key"`, node)
}

func TestTheKeyOfAStorageStays(t *testing.T) {
	canned.Table{
		"removed":     {Args: `state = "absent"`, Refused: "the key of the storage far"},
		"overwritten": {Args: `content = "new"`, Refused: "the key of the storage far"},
		"allowed":     {Args: `state = "absent"; allow_in_use = ["storage-key far"]`, Does: "copy a key.*far.enc"},
	}.Run(t, newFile(), `path = "/etc/pve/priv/storage/far.enc"`,
		canned.Says(canned.Anything, ""), canned.Read("storages", "pbs: far\n\tnodes pve2\n"),
		canned.Says("state of a path", "in /etc/pve/priv/storage\nfile\n600 root root 0 0 4\n"+strings.Repeat("0", 64)))
}

func TestAWriteKnowsWhatEarlierTasksMakeReadOnly(t *testing.T) {
	after := afterIntent(t, forecast.MountPoints{ReadOnly: []string{"/srv"}, Writable: []string{"/", "/srv/a"}})
	for file, want := range map[string]string{"/srv/file": "/srv would be read-only", "/srv/a/file": "", "/srv2/file": ""} {
		testkit.Refused(t, needWritable(after, "write", file), want)
	}
}
