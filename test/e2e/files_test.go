//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// withDisk starts a host that has an ext4 on /srv. Like XFS, it does not write a file's data ahead of its rename.
func withDisk(t *testing.T) (*host, *admin) {
	t.Helper()
	h := newHost(t, hostSpec{name: "web1"})
	h.sh(`mknod /dev/fuse c 10 229; mknod /dev/loop-control c 10 237; for n in $(seq 0 63); do mknod /dev/loop$n b 7 $n; done
truncate -s 16M /disk && mkfs.ext4 -q /disk && echo '/disk /srv ext4 loop,noauto_da_alloc,nofail 0 2' >/etc/fstab && mount /srv`)
	return h, newAdmin(t, h)
}

func (a *admin) tasksOn(h *host, tasks string) {
	a.t.Helper()
	a.site([]*host{h}, fmt.Sprintf("runbook \"r\" {\nhosts = [host.%s]\n%s\n}\n", h.name, tasks))
}

// cutPower stops the file system on /srv without another write, and mounts it again.
func cutPower(t *testing.T, h *host) {
	t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2
	dir, err := os.Open(h.path("/srv"))
	require.NoError(t, err)
	require.NoError(t, unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, noLogFlush))
	require.NoError(t, dir.Close())
	h.sh("umount /srv && mount /srv")
}

func TestWhatARunHasWrittenSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	h, a := withDisk(t)
	h.sh("cd /srv; echo old | tee edited replaced removed; mkdir -m 2775 shared; sync -f .")
	for _, tt := range []struct{ module, args, look, want string }{
		{"line", `path = "/srv/edited"` + "\n" + `line = "new"`, "cat edited", "old\nnew\n"},
		{"file", `path = "/srv/replaced"` + "\n" + `content = "new\n"` + "\nbackup = true", "cat replaced*", "new\nold\n"},
		{"file", `path = "/srv/a/b/c"` + "\n" + `content = "new\n"` + "\nparents = true", "ls -A a/b; cat a/b/c", "c\nnew\n"},
		{"file", `path = "/srv/removed"` + "\n" + `state = "absent"`, "find . -name removed", ""},
		{"file", `path = "/srv/shared"` + "\n" + `state = "directory"` + "\n" + `mode = "0750"`, "stat -c %a shared", "750\n"},
	} {
		a.tasksOn(h, fmt.Sprintf("task %q \"t\" {\n%s\n}", tt.module, tt.args))
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
		cutPower(t, h)
		require.Equal(t, tt.want, h.sh("cd /srv; "+tt.look), tt.args)
	}
}

func TestNothingIsWrittenBelowAnUnmountedMountPoint(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	h.sh(`mkdir -p /etc/pve '/mnt/a b' /mnt/real; ln -s '/mnt/a b' /srv/way; ln -s real /mnt/link; ln -s /etc/pve/priv /srv/priv
printf '%s\n%s' 'nas:/x /mnt/a\040b/ nfs noauto' 'nas:/y /mnt/link nfs noauto' >/etc/fstab`)
	for path, point := range map[string]string{
		"/srv/way/f": "/mnt/a b", "/mnt/real/d/f": "/mnt/real", "/srv/priv/f": "/etc/pve", "/mnt/pve/nas/f": "/mnt/pve/nas",
	} {
		a.tasksOn(h, fmt.Sprintf("task \"file\" \"t\" {\npath = %q\nparents = true\n}", path))
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(6).says(point + " is not mounted")
	}
	require.Empty(t, h.sh("find /etc/pve /mnt/*/ -mindepth 1"))
}

func TestABackupLeavesAFolderThatIsReadWhole(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	h.sh(`mkdir -p /etc/network/interfaces.d /srv/nics; echo 'source /srv/nics/*' >/etc/network/interfaces
echo old | tee /etc/network/interfaces.d/a /etc/network/interfaces.d/a.pxrun~ /srv/nics/b /srv/c`)
	a.tasksOn(h, `task "file" "t" {
  for_each = ["/etc/network/interfaces.d/a", "/srv/nics/b", "/srv/c"]
  path     = each.value
  content  = "# new\n"
  backup   = true
}`)
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Equal(t, `/srv/c.pxrun~
/var/backups/pxrun/files/etc/network/interfaces.d/a.pxrun~
/var/backups/pxrun/files/srv/nics/b.pxrun~
`, h.sh("grep -rlx old /etc/network /srv /var/backups/pxrun | sort"))
}

func TestAHomeWithWhatOthersUseIsNotDeleted(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	h.sh("mv /home /srv/home; ln -s srv/home /home; useradd -m bob; mkdir /home/bob/d /mnt/d; touch /home/bob/d/own /mnt/d/other")
	a.tasksOn(h, "task \"account\" \"t\" {\nname = \"bob\"\nensure = \"absent\"\nremove_home = true\n"+
		`allow_in_use = ["mount /mnt/d", "mount /srv/home/bob/d"]`+"\n}") // a mount cannot be allowed
	for from, to := range map[string]string{"/mnt/d": "/srv/home/bob/d", "/srv/home/bob/d": "/mnt/d"} {
		h.sh("mount --bind " + from + " " + to)
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(6).says("the mount "+to, "unmount "+to)
		h.sh("umount " + to)
	}
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Equal(t, "/mnt/d/other\n", h.sh("find /srv/home /mnt -type f"))
}

func TestALineIsSetInAFileOfUpTo8MiB(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	a.tasksOn(h, "task \"line\" \"t\" {\npath = \"/srv/f\"\nline = \"x\"\n}")
	const fill = "yes $(printf %%01023d 0) | head -c %d >/srv/f"
	for size, said := range map[int]string{8 << 20: "would grow beyond 8 MiB", 65 << 20: "not a text file of up to 8 MiB"} {
		h.sh(fmt.Sprintf(fill, size))
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says(said)
	}
	h.sh(fmt.Sprintf(fill, 2<<20))
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Equal(t, "2097154\nx\n", h.sh("wc -c </srv/f; tail -n 1 /srv/f"))
}

func TestAUserWithoutRootChangesOwnFiles(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	h.sh(`useradd -m -p '*' bob; cd /home/bob; cp -r /root/.ssh .; mkdir conf.d; echo old | tee conf.d/a marked old; chown -R bob: .
mkdir -m 1733 /srv/drop; install -m 600 /dev/null /etc/crypttab`)
	require.NoError(t, unix.Setxattr(h.path("/home/bob/marked"), "security.mark", []byte("1"), 0))
	a.tasksOn(h, `task "file" "write" {
  for_each = ["/home/bob/conf.d/a", "/home/bob/marked", "/srv/drop/f"]
  path     = each.value
  content  = "new\n"
  backup   = true
}
task "file" "remove" {
  path  = "/home/bob/old"
  state = "absent"
}`)
	_, runbook, _ := strings.Cut(a.read("site.hcl"), "\n")
	a.write("site.hcl", fmt.Sprintf("host \"web1\" {\naddress = %q\nssh { user = \"bob\" }\n}\n%s", h.address, runbook))
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Equal(t, "bob\n./.local/state/pxrun/files/home/bob/conf.d/a.pxrun~\n./marked.pxrun~\n",
		h.sh("stat -c %U /srv/drop/f; cd /home/bob; grep -rlx old . | sort"))
}

func TestNewOptionsOfAMountAreTriedBeforeTheyAreListed(t *testing.T) {
	t.Parallel()
	h, a := withDisk(t)
	const task = "task \"mount\" \"t\" {\npath = \"/srv\"\nsource = \"/disk\"\ntype = \"ext4\"\noptions = [\"loop\", \"ro\", %q]\n}"
	before := h.sh("cat /etc/fstab /proc/mounts; ls /tmp")
	a.tasksOn(h, fmt.Sprintf(task, "noatim"))
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("cannot be mounted")
	require.Equal(t, before, h.sh("cat /etc/fstab /proc/mounts; ls /tmp"))
	a.tasksOn(h, fmt.Sprintf(task, "noatime"))
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Contains(t, h.sh("touch /srv/still-writable && umount /srv && mount /srv && findmnt -no OPTIONS /srv"), "ro,noatime")
}

func TestAShareThatDoesNotAnswerCanBeRemoved(t *testing.T) {
	t.Parallel()
	h, a := withDisk(t)
	// Nobody serves this mount, so every access waits, as on a hard mount of NFS.
	h.sh(`mkdir /mnt/nas; touch /mnt/f; ln -s /mnt/nas/ /mnt/way; useradd -M -d /mnt/way bob
echo 'nas:/x /mnt/nas fuse.sshfs nofail 0 0' >>/etc/fstab; exec 9<>/dev/fuse
mount -i -t fuse.sshfs -o fd=9,rootmode=40000,user_id=0,group_id=0 nas:/x /mnt/nas && { sleep infinity >/dev/null 2>&1 & }`)
	a.tasksOn(h, `task "file" "beside" {
  path  = "/mnt/f"
  state = "absent"
}
task "mount" "t" {
  path         = "/mnt/nas"
  ensure       = "absent"
  allow_in_use = ["account bob"]
}`)
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.NotContains(t, h.sh("cat /etc/fstab /proc/mounts"), "/mnt/nas")
}
