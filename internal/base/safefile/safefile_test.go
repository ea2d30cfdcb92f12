package safefile

import (
	"encoding/binary"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// acl is the kernel's form of u::rw-, u:USER:r--, g::---, m::r--, o::---.
func acl(user uint32) []byte {
	b := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{1, 6, ^uint32(0)}, {2, 4, user}, {4, 0, ^uint32(0)}, {16, 4, ^uint32(0)}, {32, 0, ^uint32(0)}} {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, e[0]|e[1]<<16), e[2])
	}
	return b
}

// access is all that the kernel has about who may use a file.
func access(t *testing.T, name string) map[string]any {
	t.Helper()
	var st unix.Stat_t
	require.NoError(t, unix.Stat(name, &st))
	all := map[string]any{"mode": st.Mode, "uid": st.Uid, "gid": st.Gid}
	for _, attribute := range []string{accessACL, "user.note"} {
		value := make([]byte, 256)
		if n, err := unix.Getxattr(name, attribute, value); err == nil {
			all[attribute] = value[:n]
		}
	}
	return all
}

func shell(t *testing.T, script, input string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", Script("test", script), "sh"}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestAReplacedFileKeepsWhoMayReadIt(t *testing.T) {
	for way, write := range map[string]func(name string) error{
		"WriteFile": func(name string) error { return WriteFile(name, []byte("new\n"), 0o644) },
		"replace":   func(name string) error { _, err := shell(t, `replace "$1" 4 new=0644`, "new\n", name); return err },
		"rewrite":   func(name string) error { _, err := shell(t, `rewrite "$1" echo new`, "", name); return err },
	} {
		t.Run(way, func(t *testing.T) {
			dir := t.TempDir()
			plain, listed := filepath.Join(dir, "plain"), filepath.Join(dir, "it's listed")
			for _, name := range []string{plain, listed} {
				require.NoError(t, os.WriteFile(name, []byte("old\n"), 0o640))
				if os.Getuid() == 0 {
					require.NoError(t, os.Chown(name, 2001, 2002))
				}
			}
			if unix.Setxattr(listed, accessACL, acl(2003), 0) != nil || unix.Setxattr(listed, "user.note", []byte("x"), 0) != nil {
				t.Skip("the temporary folder has no ACLs or no extended attributes")
			}
			require.NoError(t, unix.Setxattr(dir, "system.posix_acl_default", acl(2004), 0))
			for _, name := range []string{plain, listed} {
				before := access(t, name)
				require.NoError(t, write(name))
				require.Equal(t, before, access(t, name), name)
				text, err := os.ReadFile(name)
				require.NoError(t, err)
				require.Equal(t, "new\n", string(text))
			}
			left, err := os.ReadDir(dir)
			require.NoError(t, err)
			require.Len(t, left, 2)
		})
	}
}

func TestAFailureLeavesTheOldFileAndNothingElse(t *testing.T) {
	for script, said := range map[string]string{
		`replace "$1" 9`:                      "only 4 of 9 bytes",
		`replace "$1" 4 '' no-such-user:`:     "invalid user",
		`rewrite "$1" cat "$1" /no/such/file`: "No such file",
		`sync() { false; }; replace "$1" 4`:   "",
		`replace /etc/pve/priv/../user.cfg 4`: "/etc/pve is not mounted",
	} {
		if _, err := os.Stat("/etc/pve"); err == nil && strings.Contains(script, "/etc/pve") {
			continue // never on a real node
		}
		dir := t.TempDir()
		name := filepath.Join(dir, "f")
		require.NoError(t, os.WriteFile(name, []byte("old\n"), 0o600))
		out, err := shell(t, script, "new\n", name)
		require.Error(t, err, script)
		require.Contains(t, out, said)
		out, err = shell(t, `cd "$1" && ls -A && cat f`, "", dir)
		require.NoError(t, err)
		require.Equal(t, "f\nold\n", out, script)
	}
}

func TestAFileInThePlaceOfALinkGetsTheModeOfItsTarget(t *testing.T) {
	out, err := shell(t, `cd "$1"; : >t; chmod 640 t; ln -s t l; replace "$1/l"; stat -c '%F %a' l`, "x", t.TempDir())
	require.NoError(t, err)
	require.Equal(t, "regular file 640\n", out)
}

func TestModes(t *testing.T) {
	for text, want := range map[string]fs.FileMode{"0000": NoAccess, "0644": 0o644, "6750": 0o750 | fs.ModeSetuid | fs.ModeSetgid} {
		got, ok := ParseMode(text)
		require.True(t, ok)
		require.Equal(t, want, got)
		require.Equal(t, text, FormatMode(got))
	}
	_, ok := ParseMode("10000")
	require.False(t, ok)
}

func TestNothingIsWrittenBelowAnUnmountedDataSet(t *testing.T) {
	const node = `top=$(readlink -f "$1") && cd "$top" && mkdir -p "a b/child" used && ln -s "a b" link && : >used/file || exit
listed=$(printf '%s\t%s\t%s\t%s' $2 "$top/$3")
has_zfs() { true; }
data_sets() { [ "${listed#hangs}" = "$listed" ] && echo "$listed"; }
mountpoint() { [ "$3" = "$top/a b/child" ]; }
replace "$top/$4/new"`
	for _, c := range []struct {
		state, point, dir string
		refused           bool
	}{
		{"no on unavailable", "a b", "a b", true},
		{"no on -", "a b", "link", true},
		{"no on -", "link", "link", true},
		{"no on -", "used", "used", true},
		{"no noauto -", "a b", "a b", true},
		{"no noauto unavailable", "used", "used", true},
		{"hangs on -", "a b", "used", true},
		{"no noauto -", "used", "used", false},
		{"no off -", "a b", "a b", false},
		{"yes on -", "a b", "a b", false},
		{"no on -", "a", "a b", false},
		{"no on -", "a b", "a b/child", false},
	} {
		out, err := shell(t, node, "x", t.TempDir(), c.state, c.point, c.dir)
		require.Equal(t, c.refused, err != nil, "%v: %s", c, out)
		require.Equal(t, c.refused, strings.Contains(out, "is not mounted"), "%v: %s", c, out)
	}
}

func TestNothingIsWrittenThroughABindOfAnUnmountedDataSet(t *testing.T) {
	const node = `top=$(readlink -f "$1") && cd "$top" && mkdir -p bind/safe || exit
mountinfo=$top/table state=$4
echo "1 0 0:1 / $top/tank rw - zfs tank rw" >table
[ $state = no ] || echo "2 1 0:2 / $top/tank/safe rw - zfs tank/safe rw" >>table
echo "3 0 ${2% *} $top/bind rw shared:1 - zfs ${2##* } rw" >>table
has_zfs() { true; }
data_sets() { printf '%s\ton\t-\t%s\n' $state "$top/tank/safe"; }
replace "$top/$3/new" && test -f "$3/new"`
	for _, c := range []struct {
		bound, dir, mounted string
		refused             bool
	}{
		{"0:1 /safe tank", "bind", "no", true},
		{"0:1 / tank", "bind/safe", "no", true},
		{"0:1 /safe/inner tank", "bind", "yes", true},
		{"0:1 / tank", "bind", "no", false},
		{"0:1 /safer tank", "bind", "no", false},
		{"0:2 /inner tank/safe", "bind", "yes", false},
		{"0:3 /safe other", "bind", "no", false},
	} {
		out, err := shell(t, node, "x", t.TempDir(), c.bound, c.dir, c.mounted)
		require.Equal(t, c.refused, err != nil, "%v: %s", c, out)
		require.Equal(t, c.refused, strings.Contains(out, "is not mounted"), "%v: %s", c, out)
	}
}
