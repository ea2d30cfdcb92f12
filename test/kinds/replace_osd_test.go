package kinds_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/require"
)

func TestScenarioADiskIsReplaced(t *testing.T) {
	t.Parallel()
	for _, layout := range []struct {
		disks int
		fast  bool
	}{{1, false}, {2, true}} {
		t.Run(fmt.Sprint(layout), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := (&rack{fast: layout.fast}).build(t, 3, layout.disks)
				defer h.close()
				for i, state := range []string{"failing", "dead", "out", "swapped", "swapped and rebooted"} {
					node := h.nodes()[i%3]
					old := h.disks[node][0]
					id := h.osdOn(old)
					switch state {
					case "dead", "out":
						h.inject("osd-down", node, id)
					case "swapped", "swapped and rebooted":
						h.swap(node, old)
					}
					if state == "swapped and rebooted" { // its folder is a tmpfs
						h.shellOn(node, "rm -rf /var/lib/ceph/osd/ceph-"+id+"/*")
					}
					<-time.After(time.Minute)
					if state == "out" {
						<-time.After(15 * time.Minute)
					}
					if state == "out" || strings.HasPrefix(state, "swapped") {
						h.apply(0, "site") // it stays usable without the disk
					}
					code, out := h.swapping(node, old, h.command("replace_osd", "osd="+id)...)
					require.Zero(t, code, state+out)
					require.Regexp(t, node+`.*ACME.SSD, serial `+strings.TrimPrefix(old, "ata-ACME_SSD_"), out)
					h.editAsTold(out)
					h.verify()
					require.Empty(t, h.shellOn(node, "systemctl list-units --failed --no-legend"))
					h.converge()
					h.apply(engine.ExitRefused, "replace_osd", "osd="+id) // the ID is now the successor's
				}
			})
		})
	}
}

func TestScenarioADiskReplacementIsCutAfterEveryChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := (&rack{fast: true}).build(t, 3, 1)
		defer h.close()
		old := h.disks["pve2"][0]
		first := append(h.command("replace_osd", "osd="+h.osdOn(old)), "--json")
		var made []string
		swapped := false
		for args := first; ; {
			cut := false
			code, out := h.watched(builtIn, func(text string, stop func()) {
				switch done := changeDone.FindStringSubmatch(text); {
				case cut:
				case strings.Contains(text, swapNow) && !swapped:
					swapped, cut = true, true
					h.swap("pve2", old)
					stop()
				case done != nil && !slices.Contains(made, done[1]):
					made, cut = append(made, done[1]), true
					stop()
				}
			}, args...)
			if code == 0 {
				break
			}
			require.True(t, cut, "after %v: exit %d\n%s", made, code, failures.FindAllString(out, -1))
			// A new apply must continue as a resume does.
			args = [][]string{first, {"resume", "--auto-approve", "--json"}}[len(made)%2]
			if len(made) == 4 {
				args = []string{"resume", "--auto-approve", "--json"}
			}
		}
		require.Len(t, made, 4)
		h.disks["pve2"][0] = "ata-ACME_SSD_SN004"
		h.converge()
	})
}

func TestScenarioANewDiskIsNeverGuessedOrOverwritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := new(rack).build(t, 3, 1, disk.Spec{ID: "ata-SPARE_ONE"}, disk.Spec{ID: "ata-SPARE_TWO"}, disk.Spec{ID: "usb-SMALL_CARD", Size: 8 << 30})
		defer h.close()
		h.apply(engine.ExitRefused, "replace_osd", "osd=17")

		// A working OSD hands its copies to a disk beside it.
		id := h.osdOn(h.disks["pve1"][0])
		require.Contains(t, h.apply(engine.ExitRefused, "replace_osd", "osd=osd."+id), "--arg device="+diskFolder+"ata-SPARE_ONE")
		h.shellOn("pve1", "qm create 100 --scsi0 "+diskFolder+"ata-SPARE_ONE")
		h.apply(engine.ExitRefused, "replace_osd", "osd="+id, "device="+diskFolder+"ata-SPARE_ONE")
		out := h.apply(0, "replace_osd", "osd="+id)
		require.Less(t, strings.LastIndex(out, "create an OSD"), strings.LastIndex(out, "destroy osd."))
		h.editAsTold(out)
		require.Equal(t, []string{"ata-SPARE_TWO"}, h.disks["pve1"])
		h.converge()

		// A disk with data is refused, whether it comes during the run or before it.
		old := h.disks["pve2"][0]
		id = h.osdOn(old)
		code, out := h.watched(builtIn, func(text string, _ func()) {
			if strings.Contains(text, swapNow) {
				h.inject("disk-used", "pve2", h.swap("pve2", old)+"=ext4")
			}
		}, h.command("replace_osd", "osd="+id)...)
		require.NotZero(t, code, out)
		token := regexp.MustCompile(`--arg (wipe=\S+)`).FindStringSubmatch(h.apply(engine.ExitRefused, "replace_osd", "osd="+id))
		h.apply(engine.ExitRefused, "replace_osd", "osd="+id, "wipe=ext4-00000000")
		require.Contains(t, h.shellOn("pve2", "lsblk -o FSTYPE /dev/sdb"), "ext4")
		require.Equal(t, id, h.osdOn(old))
		h.editAsTold(h.apply(0, "replace_osd", "osd="+id, token[1]))
		h.converge()

		// If the site has made the new disk an OSD, and the admin names that disk, only the removal is left.
		h.disks["pve3"][0] = h.swap("pve3", h.disks["pve3"][0])
		h.writeSite()
		h.apply(0, "site")
		<-time.After(time.Minute)
		h.expect(0, append(h.advised("status"), "--arg", "device="+diskFolder+h.disks["pve3"][0])...)
		h.converge()
	})
}

func TestScenarioAnOSDStaysUntilANewDiskIsThere(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := new(rack).build(t, 3, 2)
		defer h.close()
		other, old := h.disks["pve1"][0], h.disks["pve1"][1]
		id := h.osdOn(old)
		require.Contains(t, h.expect(0, "plan", "replace_osd", "--arg", "osd="+id, "--arg", "device="+diskFolder+other, "-i", h.dir), "already")

		// The site lists only the node's other disk. The first run stops the OSD, and the later runs find it down.
		h.disks["pve1"] = []string{other}
		h.writeSite()
		first := h.command("replace_osd", "osd="+id, "disk_within=1m")
		for _, args := range [][]string{first, {"resume", "--auto-approve"}, first} {
			code, out := h.run(args...)
			require.NotZero(t, code, out)
			require.Contains(t, out, swapNow)
			require.Equal(t, id, h.osdOn(old))
		}
		mistyped := h.osdOn(h.disks["pve2"][0])
		_, out := h.run("plan", "replace_osd", "--arg", "osd="+mistyped, "-i", h.dir)
		require.Contains(t, out, "osd."+id+" is down")

		fresh := h.swap("pve1", old)
		h.apply(0, "replace_osd", "osd="+id)
		h.disks["pve1"] = []string{other, fresh}
		h.converge()
	})
}

func TestScenarioAnOSDIsCreatedAgainAsTheSiteDeclaresIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := new(rack).build(t, 3, 1, disk.Spec{ID: "nvme-FAST_pve1"})
		defer h.close()
		h.inventory = strings.Replace(h.inventory, "osds = ", "# ", 1)
		h.declare(fmt.Sprintf(`task "ceph_osd" "disks" {
disk {
  node      = "pve1"
  device    = %q
  db_device = "/dev/disk/by-id/nvme-FAST_pve1"
  db_size   = 3
  encrypted = true
}
}`, diskFolder+h.disks["pve1"][0]))
		again := h.advised("drift")
		h.expect(0, again...)
		h.expect(engine.ExitRefused, again...)
		h.expect(0, "drift", "-i", h.dir)
		require.Contains(t, h.shellOn("pve1", "ceph-volume lvm list --format json"), fmt.Sprintf(`"lv_size": "%d"`, 3<<30))
		h.verify()
	})
}

func TestScenarioAReplacementKeepsTheLastCopies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := (&rack{fast: true}).build(t, 3, 1)
		defer h.close()
		kill := func(node string) string {
			id := h.osdOn(h.disks[node][0])
			h.inject("osd-down", node, id)
			<-time.After(time.Minute)
			return id
		}
		first := kill("pve1")
		h.apply(engine.ExitRefused, "replace_osd", "osd="+h.osdOn(h.disks["pve3"][0]))

		// With one copy left, no OSD is destroyed before the pools work again.
		second := kill("pve2")
		h.apply(engine.ExitRefused, "replace_osd", "osd="+first, "device="+diskFolder+h.disks["pve1"][0])
		for _, dead := range [][2]string{{"pve1", first}, {"pve2", second}} {
			code, out := h.swapping(dead[0], h.disks[dead[0]][0], h.command("replace_osd", "osd="+dead[1])...)
			require.Zero(t, code, out)
			h.editAsTold(out)
		}
		h.converge()

		// Nothing can restore a pool whose only copy was on the dead disk.
		h.ask("ceph osd pool create single 8; ceph osd pool set single min_size 1; ceph osd pool set single size 1 --yes-i-really-mean-it")
		<-time.After(time.Minute)
		old := h.disks["pve3"][0]
		id := kill("pve3")
		code, out := h.swapping("pve3", old, h.command("replace_osd", "osd="+id, "ceph_within=10m")...)
		require.NotZero(t, code, out)
		require.Equal(t, id, h.osdOn(old))
	})
}
