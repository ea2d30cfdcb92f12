package system_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func ownTree(name string) string {
	return fileAt(name, `state = "directory" | recursive = true | owner = "nobody"`)
}

func copyOf(source, name string) string { return fileAt(name, `remote_source = "@/`+source+`"`) }

func TestEverydayFileTasks(t *testing.T) {
	const once, closed = `content = "new" | mode = "0600" | overwrite = false`, `state = "directory" | recursive = true | mode = "u=rwX,go="`
	for name, tt := range map[string]struct{ before, task, look, want string }{
		"missing":      {"", fileAt("x", once), "stat -c %a x; cat x", "600 new"},
		"existing":     {"echo old >x", fileAt("x", once), "stat -c %a x; cat x", "644 old"},
		"kept in tree": {"mkdir d; echo old >d/x", fileAt("d", sourceTree(t, "echo a >x; echo b >y")+" | overwrite = false"), "cat d/*", "old b"},
		"copy":         {"echo a >y; ln -s y l; echo old >x", copyOf("l", "x") + " | backup = true", "cat x x.pxrun~", "a old"},
		"binary copy":  {`printf 'a\0b' >y`, copyOf("y", "x") + ` | mode = "0750"`, "cmp x y; stat -c %a x", "750"},
		"private copy": {"echo a >y; chmod 600 y", copyOf("y", "x"), "stat -c %a x", "600"},
		"set-user-ID":  {"mkdir d; touch d/x; chmod 6775 d/x", ownTree("d") + ` | mode = "go-w"`, "stat -c %a d/x", "755"},
		"linked dir":   {"mkdir d; ln -s d/ l", folder("l") + ` | mode = "0700"`, "stat -c %a d; readlink l", "700 d/"},
		"linked file":  {"echo a >x; ln -s x l", fileAt("l", `mode = "+x"`), "stat -c %a x; cat l", "755 a"},
		"tree":         {"mkdir -p d/e k; touch d/e/x k/x; ln -s ../k d/l", fileAt("d", closed), "stat -c %a d d/e d/e/x k k/x", "700 700 600 755 644"},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulatedScratch(t)
			s.sh(tt.before)
			s.runTask(tt.task)
			require.Equal(t, strings.Fields(tt.want), strings.Fields(s.sh(tt.look)))
		})
	}
}

func TestEverydayTasksKeepTheGuards(t *testing.T) {
	const storage = `mkdir -p /etc/pve d/images/100; printf 'dir: big\n\tpath /srv/d\n' >/etc/pve/storage.cfg`
	for name, tt := range map[string]struct{ before, task, problem string }{
		"system":         {"ln -s /var l", ownTree("l/lib"), "the system depends"},
		"cluster":        {"mkdir -p /etc/pve/sdn; ln -s /etc/pve l", ownTree("l/sdn"), "the system depends"},
		"storage":        {storage, ownTree("d"), "the storage big"},
		"volume":         {"mkdir -p d/subvol-100-disk-0/etc", ownTree("d/subvol-100-disk-0"), "guest 100"},
		"home":           {"useradd -m -d /srv/d/ann ann", ownTree("d"), "home directory of ann"},
		"tree at a link": {"mkdir d; ln -s d l", ownTree("l/"), "is a link"},
		"a user's link":  {"mkdir d; ln -s d l; chown -h nobody l", folder("l") + ` | owner = "nobody"`, "does not own its target"},
		"linked key":     {"mkdir /etc/corosync; cd /etc/corosync; touch authkey; ln -s $PWD/authkey /srv/l", fileAt("l", `mode = "a+r"`), "separate"},
		"copy on a key":  {"echo k >x; echo a >y; echo 'safe /dev/sdb /srv/x' >/etc/crypttab", copyOf("y", "x"), "key of safe"},
		"stale source":   {"mkdir d; echo stale >d/y; echo 'nas:/x /srv/d nfs noauto' >>/etc/fstab", copyOf("d/y", "x"), "is not mounted"},
		"no source":      {"", copyOf("y", "x"), "does not exist"},
		"loop of links":  {"ln -s y y", copyOf("y", "x"), "not a regular file"},
		"into a folder":  {"mkdir d; touch y", copyOf("y", "d"), "add the file's name"},
		"no state":       {"mkdir d", fileAt("d", `owner = "nobody"`), `set state = "directory"`},
		"no user":        {"", `command run = "true" | user = "ann"`, "ann does not exist"},
		"no package":     {"echo a >x.deb", `package deb = "@/x.deb"`, "cannot read the package"},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulatedScratch(t)
			s.sh(tt.before)
			_, err := s.planAll(tt.task)
			require.ErrorContains(t, err, tt.problem)
		})
	}
}

func TestACopyDoesNotFillTheFileSystem(t *testing.T) {
	s := simulatedScratch(t)
	s.sh(`printf 'a\0b' >y; echo old >x; mkdir -p /usr/local/bin; cd /usr/local/bin; printf '#!/bin/sh\necho Size Avail; echo 9 2\n' >df; chmod +x df`)
	plans, err := s.planAll(copyOf("y", "x"))
	require.NoError(t, err)
	requireRefusal(t, testkit.Apply(t.Context(), s.Target, plans[0]), "2 bytes free")
	require.Equal(t, "old", s.sh("cat x"))
}

func TestACopyLeavesAReserveForGuests(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	s := simulatedScratch(t)
	s.sh(`head -c 2097152 /dev/zero >large; printf 'a\0b' >small; mkdir -p /usr/local/bin`)
	for _, c := range []struct {
		source     string
		size, free int64
		fits       bool
	}{
		{"large", 1000 * gib, 51 * gib, true},
		{"large", 1000 * gib, 50*gib + mib, false},
		{"large", 10 * gib, gib, false},
		{"large", 512 * mib, 200 * mib, true},
		{"small", 1000 * gib, gib, true},
	} {
		s.sh(fmt.Sprintf(`rm -f x; cd /usr/local/bin; printf '#!/bin/sh\necho Size Avail; echo %d %d\n' >df; chmod +x df`, c.size, c.free))
		plans, err := s.planAll(copyOf(c.source, "x"))
		require.NoError(t, err)
		err = testkit.Apply(t.Context(), s.Target, plans[0])
		require.Equal(t, c.fits, err == nil, "%+v: %v", c, err)
	}
}

func TestACopyOfAPlannedFileCanBeEdited(t *testing.T) {
	s := simulatedScratch(t)
	plans, err := s.planAll(fileAt("y", `content = "a\n"`), copyOf("y", "x"), lineAt("x", `line = "b"`))
	require.NoError(t, err)
	require.Equal(t, "create file x?", s.describe(plans[1]))
	require.Equal(t, "set a line in x?", s.describe(plans[2]))
}

func TestScenarioSymbolicModesAgreeWithChmod(t *testing.T) {
	target, _ := local(t)
	s := scratch{target, t, t.TempDir()}
	s.sh("touch ours theirs")
	for _, mode := range strings.Fields("a=r +w u=rwX,go=rX u+x,g+X o=u-w ug+s,+t u=rw a-x,a+X =rwx go=") {
		s.runTask(fileAt("ours", fmt.Sprintf("mode = %q", mode)))
		require.Equal(t, s.sh("umask 022; chmod "+mode+" theirs; stat -c %a theirs"), s.sh("stat -c %a ours"), mode)
	}
	for _, mode := range []string{`644`, `""`, `"u"`, `"u+x,"`, `"u+q"`, `"-rw-r--r--"`, `"g=u,u-w"`} {
		_, problems := testkit.TryArgs(t, get(t, "file"), "path = \"/x\"\nmode = "+mode)
		require.NotEmpty(t, problems, mode)
	}
}

func TestStoredDigestsOfOctalModes(t *testing.T) {
	old := struct {
		Path  string      `hcl:"path"`
		State string      `hcl:"state"`
		Mode  fs.FileMode `hcl:"mode"`
	}{"/x", "file", 0o640}
	args := testkit.Args(t, get(t, "file"), "path = \"/x\"\nmode = \"640\"")
	var digester identity.Digester
	require.Equal(t, digester.Of(old, false), digester.Of(args, false))
	text, err := json.Marshal(args)
	require.NoError(t, err)
	require.Contains(t, string(text),
		`"Mode":416,"Owner":"","Group":"","Parents":false,"Backup":false,"Force":false,"Validator":"","AllowLost":null,"AllowInUse":null}`)
}

func TestAConditionalReplacementInsertsOnce(t *testing.T) {
	for rule, want := range map[string]string{
		`match = "^(A=.*)$" | replace = "\\1,fast"`:      "A='foo',fast",
		`match = "'(.*)'" | replace = "'fast \\1'"`:      "A='fast foo'",
		`match = "foo" | replace = "foo intel_iommu=on"`: "A='foo intel_iommu=on'",
	} {
		s, line := simulatedScratch(t), get(t, "line")
		s.sh(`echo "A='foo'" >x`)
		_, err := s.planAll(lineAt("x", rule))
		require.Error(t, err, "without a condition")
		for range 2 {
			s.Conditional = true
			changes, err := line.Plan(t.Context(), s.Target, testkit.Args(t, line, s.args(`path = "@/x" | `+rule)))
			require.NoError(t, err)
			require.NoError(t, testkit.Apply(t.Context(), s.Target, changes))
			require.Equal(t, want, s.sh("cat x"))
		}
	}
}

func TestAppendKeepsOtherGroups(t *testing.T) {
	s := simulatedScratch(t)
	s.sh("groupadd a; groupadd b; useradd -G a ann")
	s.runTask(`account name = "ann" | groups = ["b"] | append = true`)
	s.runTask(`command user = "ann" | run = "id -Gn >/tmp/groups" | unless = "test -O /tmp/groups"`)
	require.Equal(t, "ann a b", s.sh("cat /tmp/groups"))
}

func TestNothingStartsADisabledService(t *testing.T) {
	s := simulatedScratch(t)
	s.runTask(`service name = "cron" | enabled = false`)
	require.Equal(t, "WantedBy=", s.sh("systemctl show -p WantedBy cron"))
}
