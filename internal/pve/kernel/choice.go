package kernel

import (
	_ "embed"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

//go:embed loader.sh
var loaderScript string

// choiceFacts is the part of state.sh that ParseChoices needs.
const choiceFacts = `read -r line </proc/cmdline; printf 'cmdline %s\n' "$line"
if [ -s /etc/kernel/proxmox-boot-uuids ]; then echo esp; fi
if [ -f /boot/grub/grub.cfg ]; then echo menu; fi
for f in /etc/default/grub.d/*.cfg; do
	if [ -f "$f" ]; then echo "file $f"; sed -n '/GRUB_DEFAULT=/s/^/|/p' "$f"; echo; fi
done
`

// proxmox-boot-tool gives its pins to the GRUB in /boot only if it has no list of partitions. Its command clean can leave an
// empty list.
const (
	EmptyList    = "the empty file /etc/kernel/proxmox-boot-uuids"
	EmptyListFix = "rm /etc/kernel/proxmox-boot-uuids"
)

// ChoiceRead asks the boot loader which kernel it will start. It mounts nothing.
var ChoiceRead = frame.Read{Name: "boot_choice", Seconds: 10, Command: "sh -c " + shellescape.Quote(choiceFacts+loaderScript)}

// Choice is the kernel that the boot loader will start from one place, such as one of several EFI system partitions.
type Choice struct {
	Where, Kernel string
	// Menu has all kernels that the boot loader offers there.
	Menu []string
	// Override names a setting that takes precedence over every pin; "" if there is none. Fix removes the setting.
	Override, Fix string
}

// ParseChoices reads the answer to ChoiceRead. It omits a place that cannot be read, and one that holds the entries of
// an attempt with a fallback kernel.
func ParseChoices(a frame.Answer) (all []Choice) {
	s, err := Parse(a)
	if err != nil {
		return nil
	}
	for _, st := range s.starts() {
		if st.kernel == "" || st.attempt {
			continue
		}
		c := Choice{Where: st.where, Kernel: st.kernel, Menu: st.menu, Override: st.chooser, Fix: st.fix}
		if file := s.grubSets(pinFile, "GRUB_DEFAULT="); file != "" && c.Override == "" {
			c.Override = "GRUB_DEFAULT in " + file
			c.Fix = "remove GRUB_DEFAULT from " + file + ", then: update-grub && proxmox-boot-tool refresh"
		}
		if s.has("empty-list") && c.Override == "" {
			c.Override, c.Fix = EmptyList, EmptyListFix
		}
		if c.Fix != "" && s.loader() == grub && s.has("esp") && st.chooser != "" {
			c.Fix = "mount " + st.where + " on /boot, then: " + c.Fix + "; umount /boot"
		}
		all = append(all, c)
	}
	return all
}
