package gates

import (
	_ "embed"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

//go:embed all_storages_active.awk
var allStoragesActive string

// inactiveStoragesRead is storagesRead for a baseline, which only records the inactive storages. pvesm needs half a
// second of processor time to start, so the read prints nothing if pvestatd has just found every storage active.
// The check after an upgrade always runs pvesm, because that check must use the new code.
func inactiveStoragesRead() frame.Read {
	allActive := `awk -v now="$(date +%s)" ` + shellescape.Quote(allStoragesActive) +
		` /proc/sys/kernel/hostname /etc/pve/storage.cfg /etc/pve/.rrd 2>/dev/null`
	read := storagesRead
	read.Command = "sh -c " + shellescape.Quote(allActive+" || exec "+storagesRead.Command)
	return read
}
