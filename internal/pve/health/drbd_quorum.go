package health

import (
	"slices"
	"strconv"
	"strings"
)

// drbdVoter is one node's part in a volume, after the nodes in question have gone down.
type drbdVoter struct{ diskless, up, upToDate bool }

// drbdQuorumLosses lists the volumes that have quorum now, and whose remaining nodes would lose it without this node and those in away.
func drbdQuorumLosses(status, settings string, away []string) (losses []string) {
	set := parseDRBDSettings(settings)
	voters := map[string][]drbdVoter{} // by RESOURCE/NUMBER
	var resource, volume, peer, peerID string
	var quorate []string
	for line := range strings.Lines(status) {
		for _, word := range strings.Fields(line) {
			name := resource + "/" + volume
			switch key, value, isPair := strings.Cut(word, ":"); {
			case strings.HasPrefix(line, word):
				resource = word
			case !isPair:
				peer = word
			case key == "node-id":
				peerID = value
			case key == "volume":
				volume = value
			case key == "disk":
				voters[name] = []drbdVoter{{}}
			case word == "client:yes" && len(voters[name]) > 0:
				voters[name][0].diskless = true
			case word == "quorum:yes":
				quorate = append(quorate, name)
			case key == "peer-disk":
				// The status does not say whether a disconnected peer has a disk.
				diskless := set[drbdSetting{resource, peerID, volume, "bitmap"}] == "no"
				abstains := set[drbdSetting{resource, peerID, "", "allow-remote-read"}] == "no" ||
					diskless && set[drbdSetting{resource, peerID, volume, "peer-tiebreaker"}] == "no"
				if up := value != "DUnknown" && !slices.Contains(away, peer); !abstains {
					voters[name] = append(voters[name], drbdVoter{diskless: diskless, up: up, upToDate: up && value == "UpToDate"})
				}
			}
		}
	}
	for _, name := range quorate {
		resource, _, _ := strings.Cut(name, "/")
		quorum, redundancy := set[drbdSetting{resource: resource, name: "quorum"}], set[drbdSetting{resource: resource, name: "quorum-minimum-redundancy"}]
		anyRemains := slices.ContainsFunc(voters[name], func(v drbdVoter) bool { return v.up })
		if anyRemains && !keepsDRBDQuorum(voters[name], quorum, redundancy) {
			losses = append(losses, name)
		}
	}
	return losses
}

// keepsDRBDQuorum follows calc_quorum in drbd_state.c. DRBD stops counting a node that has outdated its copy before it left,
// but a reboot does not promise that.
func keepsDRBDQuorum(all []drbdVoter, quorum, redundancy string) bool {
	var voters, present, upToDate, tiebreakers, tiebreakersUp int
	for _, v := range all {
		total, up := &voters, &present
		if v.diskless {
			total, up = &tiebreakers, &tiebreakersUp
		}
		*total++
		if v.up {
			*up++
		}
		if v.upToDate {
			upToDate++
		}
	}
	needed := drbdVotesNeeded(quorum, voters)
	breaksTie := voters%2 == 0 && present == needed-1 && tiebreakersUp > tiebreakers/2
	return needed == 0 || breaksTie || present >= needed && upToDate >= drbdVotesNeeded(redundancy, voters)
}

// drbdVotesNeeded is 0 for "off", which is the default.
func drbdVotesNeeded(setting string, voters int) int {
	switch setting {
	case "majority":
		return voters/2 + 1
	case "all":
		return voters
	}
	votes, _ := strconv.Atoi(setting)
	return votes
}

// drbdSetting is the place of a setting. peer is a node ID. peer and volume are empty for a setting of the enclosing section.
type drbdSetting struct{ resource, peer, volume, name string }

// parseDRBDSettings reads the lines of drbdsetup show that drbdScript prints. A section's settings precede its subsections.
func parseDRBDSettings(text string) map[drbdSetting]string {
	settings := map[drbdSetting]string{}
	var at drbdSetting
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		switch value := strings.Trim(words[1], `";`); words[0] {
		case "resource":
			at = drbdSetting{resource: value}
		case "_peer_node_id":
			at.peer, at.volume = value, ""
		case "volume":
			at.volume = value
		default:
			at.name = words[0]
			settings[at] = value
		}
	}
	return settings
}
