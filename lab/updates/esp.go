package updates

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const (
	espList = "/etc/kernel/proxmox-boot-uuids"
	// An EFI system partition of 1 GiB, as the installer makes it.
	espClusters, espClusterSize = 261627, 4096
)

// esps are the UUIDs of the partitions that proxmox-boot-tool copies kernels to.
func (n *Node) esps() []string {
	text, _ := n.Machine.FS.ReadFile(espList) // without the file there are none
	return strings.Fields(string(text))
}

// FillESP leaves 20 MiB on the host's EFI system partitions, and gives it one if it has none. undo frees the space again.
func (n *Node) FillESP() (undo func() error, err error) {
	if len(n.esps()) == 0 {
		if err := n.Machine.FS.WriteFile(espList, []byte("3C2A-91F4\n"), 0o644); err != nil {
			return nil, err
		}
	}
	if _, err := n.FillBoot(math.MaxInt64); err != nil { // kernels have their real sizes only on such a /boot
		return nil, err
	}
	n.espOther.Add(n.espFree() - 20<<20)
	return func() error { n.espOther.Store(0); return nil }, nil
}

// espKernels is how many kernels are on each partition: older ones are not kept there.
func (n *Node) espKernels() int64 { return int64(min(len(n.kernels()), 4)) }

// espFree is negative if the kernels do not fit.
func (n *Node) espFree() int64 {
	return espClusters*espClusterSize - n.espOther.Load() - n.espKernels()*(imageSize+initramfsSize)
}

// syncESPs is the kernel hook zz-proxmox-boot.
func (n *Node) syncESPs(kernel string, say func(format string, args ...any)) error {
	if len(n.esps()) == 0 {
		say("No %s found, skipping ESP sync.", espList)
	}
	for _, uuid := range n.esps() {
		say("Copying and configuring kernels on /dev/disk/by-uuid/%s", uuid)
		if n.espFree() < 0 {
			say("cp: error writing '/var/tmp/espmounts/%s/initrd.img-%s': No space left on device", uuid, kernel)
			return machine.ErrScript
		}
	}
	return nil
}

// fsckFAT is fsck.fat -n on an EFI system partition, with the lines about its size (-v) or its kernels (-l) only.
func (n *Node) fsckFAT(_ context.Context, p *machine.Proc) int {
	args := p.Args()
	if len(args) != 3 || args[0] != "-n" || !slices.Contains([]string{"-v", "-l"}, args[1]) {
		return p.Fail(2, "not simulated: anything but -n -v DEVICE and -n -l DEVICE")
	}
	p.Println("fsck.fat 4.2 (2021-01-31)")
	if _, err := n.Machine.FS.Stat(args[2]); err != nil {
		return pvetool.Die(p, 6, "open: No such file or directory")
	}
	if args[1] == "-l" && n.ListedKernels != nil {
		p.Println("Checking file /\nChecking file /grub (GRUB)")
		for i, kernel := range n.ListedKernels() {
			p.Printf("Checking file /vmlinuz-%s (VMLINU~%d)\n", kernel, i+1)
		}
	}
	kernels, used := n.espKernels(), espClusters-max(n.espFree(), 0)/espClusterSize
	p.Printf("%10d bytes per cluster\n%s: %d files, %d/%d clusters\n", espClusterSize, args[2], 2*kernels, used, espClusters)
	return 0
}
