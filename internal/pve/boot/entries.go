package boot

import (
	"cmp"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/major"
)

//go:embed entries.sh
var entriesScript string

// otherESP is the finding that the firmware starts a partition which the node does not update.
const otherESP = "boot:other-esp"

// entry is an active boot entry of the firmware, in lower case.
type entry struct {
	number string
	// partition is the start of its HD() node, such as "2,gpt,GUID"; "" for a network card or a whole disk.
	partition string
	// file is below /EFI, such as "proxmox/shimx64.efi"; "" if the entry names none.
	file string
}

// Before version 18, efibootmgr prints device paths only with -v. Only some versions of libefivar put File() around a file.
var (
	activeEntry    = lazy.Compile(`^boot([0-9a-f]{4})\*`)
	entryPartition = lazy.Compile(`\bhd\((\d+,(?:gpt|mbr),[0-9a-fx-]+),`)
	entryFile      = lazy.Compile(`^.*\\efi\\([\w.-]+)\\([\w.-]+?\.efi)`)
)

// parseEntries reads efibootmgr -v. order has the entries in the order of the next boot, and current is the one of the last boot.
func parseEntries(lines []string) (order []entry, current entry) {
	text, byNumber := strings.ToLower(strings.Join(lines, "\n")), map[string]entry{}
	for line := range strings.Lines(text) {
		number := activeEntry.FindStringSubmatch(line)
		if number == nil {
			continue
		}
		e := entry{number: number[1]}
		if m := entryPartition.FindStringSubmatch(line); m != nil {
			e.partition = m[1]
		}
		if m := entryFile.FindStringSubmatch(line); m != nil {
			e.file = m[1] + "/" + m[2]
		} else if strings.Contains(line, ".efi") { // a path of another form is not the node's, and not the removable one
			e.partition = ""
		}
		byNumber[e.number] = e
	}
	variables := parseFacts(text)
	for _, number := range slices.Concat(variables["bootnext:"], strings.Split(variables.last("bootorder:"), ","), variables["bootcurrent:"]) {
		if e, isActive := byNumber[number]; isActive {
			order = append(order, e)
		}
	}
	return order, byNumber[variables.last("bootcurrent:")]
}

// triesFirst reports whether the firmware will try a file before the entry that has started the node.
func (l loader) triesFirst(file string) bool {
	for _, e := range l.order {
		if e == l.started {
			break
		}
		if e.file == file {
			return true
		}
	}
	return false
}

// proveStartedPartition follows the firmware to the first entry that it can start. It does not rely on the entry of the last boot
// alone, because the admin may have changed the order or removed a disk since then.
func (l loader) proveStartedPartition() (f findings) {
	for _, e := range l.order {
		id, isUpdated := l.partitionOf(e)
		if id != "" && l.canStartFrom(id, e) {
			const text = "the firmware's entry Boot%s starts the EFI system partition with the PARTUUID %s. %s"
			f.add(major.Decision, otherESP, fmt.Sprintf(text, strings.ToUpper(e.number), id, l.whyOutdated()), l.adoptScript(id, e))
			return f
		}
		hasFile := l.has("esp") || l.onESP(cmp.Or(e.file, l.removableFile())) != ""
		isGone := e.partition != "" && id == "" && !isUpdated
		if isUpdated && hasFile || e == l.started && !isGone {
			break
		}
	}
	return nil
}

// partitionOf returns the PARTUUID of an entry's partition if the partition exists, and the node does not update it.
func (l loader) partitionOf(e entry) (other string, isUpdated bool) {
	isNamed := func(named string) bool { return strings.EqualFold(named, e.partition) }
	for _, line := range l.facts["other-partition"] {
		if named, id, _ := strings.Cut(line, " "); isNamed(named) {
			return id, false
		}
	}
	return "", slices.ContainsFunc(l.facts["updated-partition"], isNamed)
}

// canStartFrom reports whether an entry leads to a copy of the node's own loader. Another system's loader does not count, and
// neither does one on a USB stick that only hands over to the node's loader.
func (l loader) canStartFrom(id string, e entry) bool {
	file := cmp.Or(e.file, l.removableFile())
	folder, isRemovable := path.Dir(file), path.Dir(file) == "boot"
	isOwnFolder := folder == "proxmox" || folder == "debian" || l.onESP(l.efi(folder+"/grub")) != ""
	switch {
	case !slices.Contains(l.facts["readable"], id):
		// A damaged partition of proxmox-boot-tool has lost its UUID, and has a finding of its own.
		return !l.has("esp") && !isRemovable && isOwnFolder
	case isRemovable, l.has("esp") && file == l.systemdBootFile():
		isOwnFolder = l.holds(id, "/efi/proxmox") || l.holds(id, l.efi("/efi/debian/grub"))
	}
	return isOwnFolder && l.holds(id, "/efi/"+file)
}

func (l loader) whyOutdated() string {
	if l.has("esp") {
		return "proxmox-boot-tool does not list that partition, so it gets no new kernel"
	}
	return "That partition is not mounted on /boot/efi, so no package updates its GRUB"
}

// adoptScript makes the node update the partition that the firmware starts. For GRUB's package it leaves the boot order alone,
// because a hoster may depend on that order, or restore it. The PARTUUID also tells apart two partitions with the same label.
func (l loader) adoptScript(id string, e entry) string {
	link := "/dev/disk/by-partuuid/" + id
	device := shellescape.Quote(link)
	if l.has("esp") {
		return l.initScript(device)
	}
	edit := `$a ` + link + ` /boot/efi vfat defaults 0 1`
	if l.has("fstab") {
		edit = `s|^\s*[/A-Z]\S*(\s+/boot/efi\s)|` + link + `\1|`
	}
	install := l.grubInstall(path.Dir(e.file))
	if e.file == "" || path.Dir(e.file) == "boot" {
		install = append(l.grubInstall(l.grubFolder()), "--force-extra-removable")
	}
	return strings.Join([]string{
		"umount /boot/efi", "mount " + device + " /boot/efi", "sed -E -i " + shellescape.Quote(edit) + " /etc/fstab",
		shellescape.QuoteCommand(install),
	}, " && ")
}
