package health

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// DRBDRead asks for text, because the DRBD 8.4 in Proxmox's kernel has no JSON. The test for the module also keeps drbdsetup
// from loading it.
var DRBDRead = frame.Read{Name: "h_drbd", Seconds: 10, EmptyIf: "[ ! -e /sys/module/drbd ]", Command: "sh -c " + shellescape.Quote(drbdScript)}

// drbdScript prints the status, and then the settings that decide about quorum. The other settings include the peers' secret.
const drbdScript = `drbdsetup status --verbose && settings=$(drbdsetup show all) && echo "` + drbdSettingsTitle + `" && printf "%s\n" "$settings" |
sed -nE "/^[[:space:]]*(resource|quorum|_peer_node_id|volume|bitmap|peer-tiebreaker|allow-remote-read)/p"`

const drbdSettingsTitle = "# settings"

func init() { registerLocal(localCheck{read: DRBDRead, judge: Local.drbd, look: "drbdsetup status"}) }

// drbdState is what one node sees of its DRBD volumes, which are named RESOURCE/NUMBER.
type drbdState struct {
	// behind are the volumes whose local copy is not up to date, and detached those that have lost their local disk.
	behind, detached []string
	// lastCopies are the volumes that have peers, and are up to date only on this node.
	lastCopies []string
	lostPeers  []string
}

// parseDRBD does not count the copies of the peers in away. It reads words, because drbdsetup wraps its lines.
func parseDRBD(text string, away []string) (s drbdState) {
	var resource, volume, peer string
	var upToDate []string // a resource lists its own volumes before its peers
	for line := range strings.Lines(text) {
		for _, word := range strings.Fields(line) {
			name := strings.TrimSuffix(resource+"/"+volume, "/")
			switch key, value, isPair := strings.Cut(word, ":"); {
			case strings.HasPrefix(line, word):
				resource = word
				upToDate = nil
			case !isPair:
				peer = word
				s.lastCopies = append(s.lastCopies, upToDate...)
				upToDate = nil
			case key == "volume":
				volume = value
			case word == "disk:UpToDate":
				upToDate = append(upToDate, name)
			case key == "disk" && value != "Diskless":
				s.behind = append(s.behind, name)
			case word == "client:no": // a client or tiebreaker is diskless on purpose, and says "yes"
				s.detached = append(s.detached, name)
			case key == "connection" && value != "Connected":
				s.lostPeers = lists.AppendNew(s.lostPeers, peer)
			case word == "peer-disk:UpToDate" && !slices.Contains(away, peer):
				s.lastCopies = lists.Without(s.lastCopies, name)
			}
		}
	}
	return s
}

// drbd has one finding for each kind of fault, since LINSTOR makes a resource of each disk of a guest.
func (l Local) drbd(text string) (found []pve.Finding) {
	add := func(subject string, names []string, saw, remedy string) {
		if len(names) == 0 {
			return
		}
		f := pve.Finding{Subject: subject, Saw: "DRBD " + saw + " " + few(names), Remedy: remedy}
		if subject == "disk" || subject == "connection" { // a resync follows each reboot, and is no incident
			f = degraded(f, len(names))
		}
		found = append(found, f)
	}
	text, settings, _ := strings.Cut(text, drbdSettingsTitle)
	s := parseDRBD(text, l.away)
	add("resync", s.behind, "has no up-to-date local copy of", "wait for the resync")
	add("disk", s.detached, "has lost the local disk of", "repair the disk, attach it, and wait for the resync")
	add("connection", s.lostPeers, "is not connected to", "check the peer, its DRBD module and the network")
	add(checks.LastDRBDCopy, s.lastCopies, "has no up-to-date copy on another node for", "wait for the resync, or give another node a copy")
	if slices.Contains(l.away, l.node.Host) {
		add(checks.DRBDQuorum, drbdQuorumLosses(text, settings, l.away), "would lose quorum on the other nodes for",
			"reconnect the missing peers, add a diskless tiebreaker on another node, or take fewer nodes down at once")
	}
	// LINSTOR starts its resources late in a boot, and a new kernel may lack the module.
	hadCopies := strings.Contains(string(l.before.answers.Text(DRBDRead.Name)), " disk:UpToDate")
	if hadCopies && !strings.Contains(text, " disk:") {
		found = append(found, pve.Finding{Subject: "stopped", Saw: "DRBD has not started its resources", Remedy: "check DRBD's module and services"})
	}
	return found
}

// DRBDObstacles are the findings that keep the node from going down while the nodes in away are down too.
func (l Local) DRBDObstacles(away []string) []pve.Finding {
	l.away = append(slices.Clone(away), l.node.Host)
	return lists.Filter(l.Findings(), func(f pve.Finding) bool {
		return f.Check == checks.DRBD && (f.Subject == checks.LastDRBDCopy || f.Subject == checks.DRBDQuorum || f.Subject == subjectUnread)
	})
}
