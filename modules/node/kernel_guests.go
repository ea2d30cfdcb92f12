package node

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// feature is something of the kernel that some guests need to start.
type feature struct {
	name string
	// endangeredBy matches the lines of describeEdits. usedBy matches a guest's kind and options: "vm,cores=2,hugepages=2".
	endangeredBy, usedBy *lazy.Regexp
}

var features = []feature{
	{
		// An ACS override renumbers the IOMMU groups, which mappings store. A driver without its blacklist may keep the device.
		"PCI passthrough",
		lazy.Compile(`adds argument (\w*iommu \w*off|(intremap|acpi) off|nointremap)|argument pcie_acs_override|adds .*blacklist vfio|` +
			`removes (argument intel_iommu on|load (vfio\w*|kvmgt) yes|\w+ \S*(vfio|pci_stub|max_vfs|enable_gvt)\S* [\dY]|` +
			`.*blacklist (nouveau|nvidia|amdgpu|radeon|i915|xe\b))`),
		lazy.Compile(`,hostpci\d+=`),
	},
	{"USB passthrough", lazy.Compile(`adds (.*blacklist ([ex]hci|usbcore)|argument \S*nousb)`), lazy.Compile(`,usb\d+=(mapping=|(host=)?[[:xdigit:]]+[:-])`)},
	{"huge pages", lazy.Compile(`removes argument hugepages \d`), lazy.Compile(`,hugepages=`)},
	{"KVM", lazy.Compile(`adds .*blacklist kvm(\b|_)`), lazy.Compile(`^vm,`)},
	{
		"the node's GPU driver",
		lazy.Compile(`adds (.*blacklist (nvidia(\b|_)|amdgpu|radeon|i915|xe\b)|argument nomodeset)|removes load nvidia\w* yes`),
		lazy.Compile(`/dev/(dri|kfd|nvidia)|virtio-gl`),
	},
	{
		"specific CPUs or NUMA nodes", lazy.Compile(`adds argument (numa off|maxcpus|nr_cpus|.*nosmt)`),
		lazy.Compile(`,affinity=|\.cpuset\.|hostnodes=`),
	},
}

var valueWord = lazy.Compile(`[^ ,=]+`)

// describeEdits has a line for each word that a setting gains or loses: "adds argument intel_iommu off".
func describeEdits(p kernel.Plan) (lines string) {
	for k := range p.After {
		before := valueWord.FindAllString(p.Before[k], -1)
		after := valueWord.FindAllString(p.After[k], -1)
		if k.Name == "hugepages" && slices.EqualFunc(before, after, sameOrLarger) {
			continue
		}
		for _, word := range lists.Without(after, before...) {
			lines += fmt.Sprintln("adds", k, word)
		}
		for _, word := range lists.Without(before, after...) {
			lines += fmt.Sprintln("removes", k, word)
		}
	}
	return lines
}

// sameOrLarger reports whether a word stays, or is a number that grows.
func sameOrLarger(before, after string) bool {
	was, err := strconv.Atoi(before)
	is, _ := strconv.Atoi(after) // 0 if it is no number
	return before == after || err == nil && is > was
}

// warnOfGuests names the guests that may not start on the host after its next boot. It refuses nothing, because the effect
// depends on the hardware and on the kernel's defaults.
func warnOfGuests(ctx context.Context, t module.Target, conn transport.Conn, p kernel.Plan) error {
	endangered := lists.Filter(features, func(f feature) bool { return f.endangeredBy.MatchString(describeEdits(p)) })
	if len(endangered) == 0 {
		return nil
	}
	host := t.Host().Name
	site, texts, err := guest.ReadWhole(ctx, host, conn)
	if err != nil {
		return err
	}
	if why := site.Missing("configs"); why != "" && t.Host().Node != nil {
		t.Warn(host, "cannot check which guests need the old kernel settings: "+why)
	}
	for _, f := range endangered {
		users := lists.Filter(site.Guests, func(g guest.Guest) bool {
			options := string(g.Kind) + "," + config.FormatProperties(guest.ParseFile(texts[g.ID]).Next)
			return f.usedBy.MatchString(options) && slices.Contains(site.StartNodes(g), host)
		})
		if len(users) > 0 {
			t.Warn(host, fmt.Sprintf("the change affects %s, so these guests may not start on the node after its next boot: %s",
				f.name, strings.Join(lists.Map(users, guest.Guest.String), ", ")))
		}
	}
	return nil
}
