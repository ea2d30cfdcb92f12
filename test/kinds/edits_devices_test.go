package kinds_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// plugDevices gives a node the PCI devices 0000:01:00.0 to 0000:04:00.0, and the USB devices 1-1 to 1-4.
const plugDevices = `for n in 1 2 3 4; do
	d=0000:0$n:00.0; mkdir -p /sys/bus/pci/devices/$d /sys/kernel/iommu_groups/$n/devices/$d /sys/bus/usb/devices/1-$n
	cd /sys/bus/pci/devices/$d; echo 0x10de >vendor; echo 0x2231 >device
	cd /sys/bus/usb/devices/1-$n; echo 0529 >idVendor; echo 000$n >idProduct
done
`

const passthroughSettings = `mkdir -p /srv/share /srv/moved /etc/modprobe.d /etc/modules-load.d
sed -i 's/"quiet"/"quiet intel_iommu=on pcie_acs_override=downstream hugepagesz=2M hugepages=512"/' /etc/default/grub
printf 'options vfio_pci ids=10de:2231\nblacklist nouveau\n' >/etc/modprobe.d/vfio.conf
printf 'vfio_pci\nmsr\n' >/etc/modules-load.d/vfio.conf
update-grub`

const deviceMappings = `card=id=10de:2231,path=0000:01:00.0,iommugroup=1
pvesh create /cluster/mapping/pci --id gpu --map node=pve1,$card --map node=pve2,$card --map node=pve3,$card \
	--map node=pve1,id=10de:2231,path=0000:02:00.0,iommugroup=2
pvesh create /cluster/mapping/usb --id dongle --map node=pve1,id=0529:0001 --map node=pve2,id=0529:0001 --map node=pve3,id=0529:0001
pvesh create /cluster/mapping/usb --id spare --map node=pve1,id=0529:0004
pvesh create /cluster/mapping/dir --id share --map node=pve1,path=/srv/share --map node=pve2,path=/srv/share --map node=pve3,path=/srv/share`

// deviceGuests are by node. HA may restart "render" on pve2, and "licence" anywhere.
var deviceGuests = map[string][]guest.Spec{
	"pve1": {
		{ID: 130, Name: "render", Running: true, Options: map[string]string{"hostpci0": "mapping=gpu"}},
		{ID: 131, Name: "licence", Running: true, Options: map[string]string{"usb0": "mapping=dongle"}},
		{ID: 132, Name: "cache", Options: map[string]string{"hugepages": "2", "numa": "1", "affinity": "0-1", "usb0": "spice"}},
		{ID: 133, Name: "video", Type: "lxc", Options: map[string]string{"dev0": "/dev/dri/renderD128"}},
	},
	"pve2": {{ID: 134, Name: "archive", Options: map[string]string{"virtiofs0": "share"}}},
	"pve3": {
		{ID: 135, Name: "golden", Options: map[string]string{"virtiofs0": "share", "template": "1"}},
		{ID: 136, Name: "router", Running: true, Options: map[string]string{"hostpci0": "0000:04:00.0"}},
	},
}

var _ = addEdits("devices", editTable{
	cluster:    newClusterWithDevices,
	acceptable: slices.Concat(slices.Collect(maps.Values(acceptableDeviceEdits))...),
	warned:     slices.Concat(doubtfulDeviceEdits["130 136"], doubtfulDeviceEdits["134"]),
	harmless:   harmlessDeviceEdits,
})

func withDevices(t *testing.T, story func(t *testing.T, c clusterInUse)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { story(t, newClusterWithDevices(t)) })
}

func newClusterWithDevices(t *testing.T) clusterInUse {
	c := newClusterInUse(t)
	for node := range deviceGuests {
		c.shellOn(node, plugDevices+passthroughSettings)
	}
	c.shell(deviceMappings)
	for node, guests := range deviceGuests {
		for _, g := range guests {
			require.NoError(t, c.lab.AddGuest(t.Context(), node, g))
		}
	}
	c.shellOn("pve3", "pvesh create /cluster/mapping/dir --id later --map node=pve3,path=/srv\n"+
		"qm set 136 --virtiofs0 later; grep PENDING /etc/pve/qemu-server/136.conf")
	c.shell("ha-manager add vm:130; ha-manager add vm:131\n" +
		"ha-manager rules add node-affinity cards --resources vm:130 --nodes pve1:2,pve2:1; sleep 30")
	return c
}

var (
	guestWarning = regexp.MustCompile(`guest \d+ may get another one|may not start on the node after its next boot:(,? \w+ \d+ \(\w+\))+`)
	guestNumber  = regexp.MustCompile(`\d{3}`)
)

// warnedGuests are the IDs of the guests whose next start a plan calls into question.
func warnedGuests(plan string) string {
	warnings := strings.Join(guestWarning.FindAllString(flat(plan), -1), "\n")
	return strings.Join(lists.SortedSet(guestNumber.FindAllString(warnings, -1)), " ")
}

func TestScenarioEditsOfDevicesNameExactlyTheirGuests(t *testing.T) {
	withDevices(t, func(t *testing.T, c clusterInUse) {
		for id, edits := range acceptableDeviceEdits {
			for _, edit := range edits {
				assert.Equal(t, fmt.Sprintf(`allow_in_use = ["guest %s"]`, id), c.refuse(t, edit), edit)
			}
		}
		for ids, edits := range doubtfulDeviceEdits {
			for _, edit := range edits {
				c.declareEdit(edit, "")
				plan := c.expect(0, "plan", "site", "-i", c.dir)
				assert.Equal(t, ids, warnedGuests(plan), "%s\n%s", edit, plan)
			}
		}
	})
}

func TestScenarioAnEditThatTiesAnHAGuestToItsNodeIsAnnounced(t *testing.T) {
	withDevices(t, func(t *testing.T, c clusterInUse) {
		c.shell("ha-manager add vm:111; ha-manager add ct:112; sleep 30")
		diskOn := func(storage string) string { return `disk "scsi3" {; size = "1G"; storage = "` + storage + `"; }` }
		const (
			spareStick = `device "usb1" { mapping = "spare" }`
			everywhere = `mapping_usb name = "spare"; map {; node = cluster.lab.nodes; id = "0529:0004"; }`
		)
		for edit, warns := range map[string]bool{
			`vm id = 110; ` + diskOn("local-lvm"):                                true,
			`vm id = 110; ` + diskOn("local-zfs"):                                true,
			`vm id = 110; ` + spareStick:                                         true,
			`vm id = 110; ` + diskOn("vm"):                                       false,
			`vm id = 110; device "usb1" { mapping = "dongle" }`:                  false,
			everywhere + ` THEN vm id = 110; ` + spareStick:                      false,
			`vm id = 111; allow_blank = ["local-zfs:*"]; ` + diskOn("local-zfs"): false, // replicated
			`vm id = 111; ` + spareStick:                                         true,
			`container id = 112; memory = 1024`:                                  false, // tied before
			`vm id = 113; ` + diskOn("local-lvm"):                                false, // without HA
		} {
			plan := c.planEdit(0, edit)
			assert.Equal(t, warns, strings.Contains(plan, "after this change, HA"), "%s\n%s", edit, plan)
		}
	})
}

func TestScenarioHarmlessBootSettingsOnlyAskForAReboot(t *testing.T) {
	withDevices(t, func(t *testing.T, c clusterInUse) {
		var plan *engine.Plan
		c.onApproval = func(p *engine.Plan) { plan = p }
		for _, edit := range harmlessBootEdits {
			out, harmed := c.apply(t, edit)
			assert.False(t, harmed, edit)
			assert.Empty(t, warnedGuests(out), "%s\n%s", edit, out)
			assert.Empty(t, lists.Filter(alarmsOf(plan), func(alarm string) bool { return !strings.HasPrefix(alarm, "needs a reboot") }), edit)
			assert.Empty(t, webhook.NeedsPerson(plan, report.NewPlanOutlook(plan).UnknownArguments), edit)
		}
	})
}

func TestScenarioBootSettingsWithoutReadableGuests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		debian := lab.HostSpec{Name: "debian", Address: "192.0.2.50"}
		s := newSite(t, 0, debian)
		defer s.close()
		s.trust(debian, lab.HostSpec{Name: "pve1", Address: "192.0.2.11"}, lab.HostSpec{Name: "pve2", Address: "192.0.2.12"})
		s.inventory += fmt.Sprintf("host \"debian\" {\naddress = %q\nssh { identity_file = %q }\n}\n", debian.Address, s.key())
		s.shell("cd /root/.ssh; cat authorized_keys >own; mv own authorized_keys; systemctl stop pve-cluster")
		for host, isNode := range map[string]bool{"pve1": true, "debian": false} {
			s.write("site.hcl", s.inventory+"runbook \"site\" {\n"+terse(`kernel hosts = ["`+host+`"]; blacklist = ["vfio"]`)+"}\n")
			out := s.expect(0, "plan", "site", "-i", s.dir)
			assert.Equal(t, isNode, strings.Contains(flat(out), "cannot check which guests"), out)
		}
	})
}

// The other tests rest on what an edit should do to a guest. This one observes it.
func TestScenarioGuestsThatLoseADeviceDoNotStart(t *testing.T) {
	withDevices(t, func(t *testing.T, c clusterInUse) {
		c.declareEdit(`kernel hosts = ["pve3"]; arguments = ["iommu=off"] THEN `+gpuOn+`["pve3"]`+gpuPath, `allow_in_use = ["guest 130"]`)
		assert.Equal(t, "136", warnedGuests(c.expect(0, "apply", "site", "--auto-approve", "-i", c.dir)))
		c.shellOn("pve3", "qm stop 136; qm start 136")
		c.lab.Machine("pve3").Reboot()
		<-time.After(5 * time.Minute)
		assert.ErrorContains(t, c.lab.Guests().Start(t.Context(), "pve3", "vm:136"), "IOMMU not present")

		c.lab.Machine("pve1").PowerOff()
		<-time.After(10 * time.Minute)
		assert.Empty(t, c.lab.Guests().Where(130))
		assert.NotEmpty(t, c.lab.Guests().Where(131))
	})
}

const (
	gpuOn      = `mapping_pci name = "gpu"; map {; node = `
	gpuPath    = `; path = "0000:01:00.0"; }`
	secondGPU  = `; map {; node = "pve1"; path = "0000:02:00.0"; }`
	dongleOn   = `mapping_usb name = "dongle"; map {; id = "0529:0001"; node = `
	shareOn    = `mapping_dir name = "share"; map {; path = "/srv/share"; node = `
	dongleMap  = apiEdit + `"/cluster/mapping/usb/dongle"; values = { map = ["node=pve1,id=0529:0001", `
	avoidPve3  = `ha_rule name = "dongle"; type = "node-affinity"; resources = ["vm:131"]; nodes = { pve1 = 1, pve2 = 1 }; strict = true`
	pve1Kernel = `kernel ` + onPve1
)

// acceptableDeviceEdits are refused for the sake of one guest, and pass with the override that the refusal prints.
var acceptableDeviceEdits = map[string][]string{
	"130": {
		`mapping_pci name = "gpu"` + absent,
		gpuOn + `["pve2", "pve3"]` + gpuPath,
		gpuOn + `["pve1", "pve3"]` + gpuPath + secondGPU,
		apiEdit + `"/cluster/mapping/pci/gpu"` + absent,
	},
	"131": {
		`mapping_usb name = "dongle"` + absent,
		dongleOn + `["pve1"]; }`,
		dongleOn + `["pve1", "pve2"]; }`,
		dongleMap + `"node=pve3,id=0529:0001"] }`,
		dongleMap + `] }`,
		avoidPve3 + " THEN " + dongleOn + `["pve2"]; }`,
	},
	"134": {
		shareOn + `["pve1", "pve3"]; }`,
		apiEdit + `"/cluster/mapping/dir/share"; values = { map = ["node=pve3,path=/srv/share"] }`,
	},
	"135": {shareOn + `["pve1", "pve2"]; }`},
	"136": {`mapping_dir name = "later"` + absent},
}

// doubtfulDeviceEdits pass, with a warning for exactly these guests.
var doubtfulDeviceEdits = map[string][]string{
	"": {
		gpuOn + `["pve1", "pve2"]` + gpuPath + secondGPU,
		dongleOn + `cluster.lab.nodes; comment = "blue"; }`,
		shareOn + `["pve2", "pve3"]; }; map {; node = "pve1"; path = "/srv/moved"; }`,
		shareOn + `["pve1", "pve3"]; }; map {; node = "pve2"; path = "/srv/share/"; }`,
		pve1Kernel + `arguments = ["hugepagesz=2M", "hugepages=1024"]`,
	},
	"130": {
		gpuOn + `cluster.lab.nodes` + gpuPath,
		gpuOn + `["pve1", "pve3"]` + gpuPath + secondGPU + `; map {; node = "pve2"; path = "0000:03:00.0"; }`,
		pve1Kernel + `arguments = ["intel_iommu=off"]`,
		pve1Kernel + `arguments = ["amd_iommu=off"]`,
		pve1Kernel + `arguments = ["intel_iommu=on,igfx_off"]`,
		pve1Kernel + `arguments = ["intremap=off"]`,
		pve1Kernel + `arguments = ["module_blacklist=pcspkr,vfio-pci"]`,
		pve1Kernel + `remove_arguments = ["intel_iommu"]`,
		pve1Kernel + `remove_arguments = ["pcie_acs_override"]`,
		pve1Kernel + `blacklist = ["vfio_iommu_type1"]`,
		pve1Kernel + `reset_modules = ["vfio-pci"]`,
		pve1Kernel + `reset_modules = ["nouveau"]`,
		pve1Kernel + `module_options = { vfio_pci = { ids = "" } }`,
		pve1Kernel + `module_options = { vfio_pci = { ids = "10de:1b80" } }`,
		`kernel hosts = ["pve2"]; arguments = ["iommu=off"]`,
	},
	"130 136": {`kernel arguments = ["iommu=off"]`},
	"131": {
		dongleOn + `["pve1", "pve3"]; }; map {; node = "pve2"; id = "dead:beef"; }`,
		dongleOn + `["pve2", "pve3"]; }; map {; node = "pve1"; path = "1-2"; }`,
		dongleMap + `"node=pve2,id=0529:0002", "node=pve3,id=0529:0001"] }`,
		pve1Kernel + `blacklist = ["xhci_pci"]`,
		avoidPve3 + " THEN " + dongleOn + `["pve1", "pve2"]; }`,
	},
	"132": {
		pve1Kernel + `remove_arguments = ["hugepages"]`,
		pve1Kernel + `arguments = ["hugepagesz=2M", "hugepages=64"]`,
		pve1Kernel + `arguments = ["hugepagesz=1G", "hugepages=1024"]`,
		pve1Kernel + `arguments = ["mitigations=auto,nosmt"]`,
	},
	"133":         {pve1Kernel + `blacklist = ["i915"]`, pve1Kernel + `arguments = ["nomodeset"]`},
	"134":         {shareOn + `["pve1", "pve3"]; }; map {; node = "pve2"; path = "/srv/moved"; }`},
	"131 135 136": {`kernel hosts = ["pve3"]; blacklist = ["kvm_intel"]`},
}

// harmlessDeviceEdits build on each other.
var harmlessDeviceEdits = []string{
	gpuOn + `["pve1", "pve2"]` + gpuPath + secondGPU,
	gpuOn + `["pve1", "pve2"]` + gpuPath + secondGPU + `; map {; node = "pve2"; path = "0000:03:00.0"; }`,
	`mapping_pci name = "gpu"; comment = "for rendering"`,
	`mapping_usb name = "spare"; map {; node = "pve2"; path = "1-3"; }`,
	`mapping_usb name = "spare"` + absent,
	dongleOn + `cluster.lab.nodes; comment = "blue"; }`,
	avoidPve3,
	dongleOn + `["pve1", "pve2"]; }`,
	shareOn + `["pve2", "pve3"]; }; map {; node = "pve1"; path = "/srv/moved"; }`,
	apiEdit + `"/cluster/mapping/dir/share"; values = { map = ["node=pve2,path=/srv/share", "node=pve3,path=/srv/share"] }`,
	pve1Kernel + `load = ["vfio", "vfio_iommu_type1"]; reset_modules = ["msr"]`,
	pve1Kernel + `zfs_arc_max = "4GiB"; grub_menu = { timeout = 10 }`,
}

// harmlessBootEdits are harmless too, and may need a reboot.
var harmlessBootEdits = []string{
	pve1Kernel + `arguments = ["iommu=pt", "transparent_hugepage=never"]; remove_arguments = ["quiet"]`,
	pve1Kernel + `remove_arguments = ["iommu"]; blacklist = ["pcspkr"]; load = ["vfio"]`,
	pve1Kernel + `module_options = { kvm = { ignore_msrs = 1 }, vfio_pci = { ids = "10de:2231,10de:1b80" } }`,
	`kernel hosts = ["pve3"]; remove_arguments = ["hugepages"]; blacklist = ["i915"]`,
}
