package guest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
)

// Preconditions are what Proxmox VE itself says of a guest's migration (reference §6.4). They are the authority on
// storages, devices and HA rules; they say nothing of bridges, processors and memory.
type Preconditions struct {
	Running bool
	// Kind is that of the guest, if known.
	Kind Kind
	// Not holds, for each node that will not do, why.
	Not map[string][]Obstacle
	// LocalDisks and LocalResources are what must be copied, and what keeps the machine where it is.
	LocalDisks     []string
	LocalResources []string
	// LocalMedia are the CD images and drives among the local disks, those of snapshots and pending changes included.
	LocalMedia []string
	// Refused is what the call itself failed with: VM is locked (backup).
	Refused string
	// NotUnderstood is set if the answer has an unknown form. Refused then has its message.
	NotUnderstood error
}

// Obstacle is why Proxmox VE does not allow a node. Code is set if pxrun knows the reason.
type Obstacle struct {
	Code Code
	Saw  string
}

// ParsePreconditions reads what pvesh printed: JSON, or what the call failed with. Noise before the JSON is skipped.
func ParsePreconditions(body string, exit int) Preconditions {
	var raw struct {
		Running json.RawMessage                       `json:"running"`
		Not     map[string]map[string]json.RawMessage `json:"not_allowed_nodes"`
		Allowed []string                              `json:"allowed_nodes"`
		Disks   []struct {
			Volume string          `json:"volid"`
			CDROM  json.RawMessage `json:"cdrom"`
		} `json:"local_disks"`
		Resources []string `json:"local_resources"`
		// The answer for a container has these spellings.
		NotCT     map[string]map[string]json.RawMessage `json:"not-allowed-nodes"`
		AllowedCT []string                              `json:"allowed-nodes"`
	}
	at := strings.Index("\n"+body, "\n{") // a warning of Perl may contain a brace
	if at < 0 {
		at = strings.IndexByte(body, '{')
	}
	decoded := at >= 0 && json.NewDecoder(strings.NewReader(body[at:])).Decode(&raw) == nil
	if exit != 0 || !decoded || raw.Running == nil {
		said := strings.Join(strings.Fields(body), " ")
		if said == "" {
			said = fmt.Sprintf("nothing (exit %d)", exit)
		} else if exit == 0 {
			err := unread.Output("pvesh get /nodes/NODE/qemu/ID/migrate", body)
			return Preconditions{Refused: err.Error(), NotUnderstood: err}
		}
		return Preconditions{Refused: said}
	}
	p := Preconditions{
		Running: strings.Trim(string(raw.Running), `"`) == "1", Not: map[string][]Obstacle{},
		LocalResources: raw.Resources,
	}
	if raw.Not == nil {
		raw.Not, raw.Allowed = raw.NotCT, raw.AllowedCT
	}
	for node, reasons := range raw.Not {
		obstacles := obstaclesOf(reasons)
		if len(obstacles) == 0 && raw.Allowed != nil && !slices.Contains(raw.Allowed, node) {
			obstacles = []Obstacle{{Saw: "it is not among the allowed nodes"}}
		}
		if len(obstacles) > 0 {
			p.Not[node] = obstacles
		}
	}
	for _, disk := range raw.Disks {
		p.LocalDisks = append(p.LocalDisks, disk.Volume)
		if strings.Trim(string(disk.CDROM), `"`) == "1" && !strings.Contains(disk.Volume, "-cloudinit") {
			p.LocalMedia = append(p.LocalMedia, disk.Volume)
		}
	}
	return p
}

// obstaclesOf reads the reasons against one node. A reason that pxrun does not know counts too, under its own name.
func obstaclesOf(reasons map[string]json.RawMessage) (all []Obstacle) {
	for name, value := range reasons {
		var names []string
		var services []struct {
			SID   string `json:"sid"`
			Cause string `json:"cause"`
		}
		switch {
		case slices.Contains([]string{"null", "[]", "0", `""`}, string(value)):
		case name == "unavailable_storages" && json.Unmarshal(value, &names) == nil:
			for _, s := range names {
				all = append(all, Obstacle{StorageMissing, "storage " + s + " is not available on that node"})
			}
		case name == "unavailable-resources" && json.Unmarshal(value, &names) == nil:
			for _, r := range names {
				all = append(all, Obstacle{MappingMissing, "the mapped device " + r + " is not available on that node"})
			}
		case name == "blocking-ha-resources" && json.Unmarshal(value, &services) == nil:
			for _, s := range services {
				all = append(all, Obstacle{HARule, fmt.Sprintf("an HA rule with %s excludes that node (%s)", s.SID, s.Cause)})
			}
		case name == "guest-identity-unsupported":
			all = append(all, Obstacle{OlderTarget, "that node is too old to keep the guest's uid (" + name + ")"})
		default:
			all = append(all, Obstacle{Saw: "its reason is " + name})
		}
	}
	slices.SortFunc(all, func(a, b Obstacle) int { return cmp.Compare(a.Saw, b.Saw) })
	return all
}

// Without returns the answer without the obstacles of some codes.
func (p Preconditions) Without(codes ...Code) Preconditions {
	if len(p.Not) == 0 {
		return p
	}
	kept := map[string][]Obstacle{}
	for node, all := range p.Not {
		kept[node] = lists.Filter(all, func(o Obstacle) bool { return !slices.Contains(codes, o.Code) })
	}
	p.Not = kept
	return p
}

// lockedForm is the refusal of a guest that is locked (libpve-guest-common-perl 5 and 6, AbstractConfig.pm, check_lock).
var lockedForm = lazy.Compile(`\bis locked \(([a-z-]+)\)`)

// AdoptLocks records the locks that were taken between the read of the configs and the answers, so that they are waited for like any other.
func (s *Site) AdoptLocks(answers map[int]Preconditions) {
	for i, g := range s.Guests {
		if m := lockedForm.FindStringSubmatch(answers[g.ID].Refused); m != nil {
			s.Guests[i].Lock = m[1]
		}
	}
}

// Add puts what Proxmox VE says of the target among the reasons of a move. Storages that are mapped to others are the
// caller's affair, and left out.
func (m *Move) Add(p Preconditions, o Options) {
	look := "pvesh get /nodes/$(hostname)/" + p.Kind.API() + "/<id>/migrate"
	if p.Refused != "" {
		if !m.Has(IsLocked) {
			m.Reasons = append(m.Reasons, Reason{
				Code: MoveRefused, Saw: "the migration check failed: " + p.Refused, Want: "a successful migration precondition check", Look: look,
			})
		}
		m.Way = Nowhere
		return
	}
	if p.Running && len(p.LocalResources) > 0 && !m.Has(LocalDevice) {
		m.Reasons = append(m.Reasons, Reason{
			Code: LocalDevice, Saw: "Proxmox VE reports local resources that prevent live migration: " + strings.Join(p.LocalResources, ", "), Want: "no local resources",
			Look: look, Fix: "stop the VM on its current node, or change its config",
		})
		m.Way = Nowhere
	}
	if len(p.LocalMedia) > 0 && !m.Has(LocalMedium) {
		m.Reasons = append(m.Reasons, Reason{
			Code: LocalMedium, Saw: "Proxmox VE reports that the VM uses local media: " + strings.Join(p.LocalMedia, ", "),
			Want: "an empty drive, or an image on a shared storage",
			Look: look, Fix: "remove the media from the VM's drives, snapshots and pending changes",
		})
		m.Way = Nowhere
	}
	for _, why := range p.Not[m.Target] {
		mapped := why.Code == StorageMissing && len(o.Storages) > 0
		known := why.Code != "" && m.Has(why.Code)
		if mapped || known {
			continue
		}
		m.Reasons = append(m.Reasons, Reason{
			Code: PreconditionsSaid, Saw: "Proxmox VE rejects the target " + m.Target + ": " + why.Saw,
			Want: "a target that Proxmox VE allows", Look: look, Fix: "choose another target",
		})
		m.Way = Nowhere
	}
}
