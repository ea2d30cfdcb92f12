package guestconf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Host is the node that a config is checked against. Rules ask it only about what the config uses.
type Host interface {
	Node() *guest.Node
	// Storage is a storage's entry; the zero value if there is none.
	Storage(name string) config.Section
	// Holds reports whether a shell condition with its arguments is true on the node. What cannot be read is false.
	Holds(script string, args ...string) bool
	// Offers lists the node's "cpu" types or "machines"; nil if they are not known.
	Offers(list string) []string
	// Lacks reports whether a storage has no such disk of a guest.
	Lacks(volume string, owner int) bool
	// DiskSize is the size in bytes of the disk in an image or a volume; 0 if it is not known.
	DiskSize(source string) int64
	// Running are the configs of the other VMs that run on the node after the earlier tasks, by ID.
	Running() map[int]Config
	// Mapped is the number of devices that a PCI mapping has on the node.
	Mapped(name string) int
	// Fetches reports whether the task downloads a file before it is needed.
	Fetches(file string) bool
}

// Proposal is a config as a task leaves it.
type Proposal struct {
	ID int
	// Before has the volumes that exist already, or that a linked clone shares.
	Before, After Config
	Edit          Edit
	// Creating says that Edit goes to the call that creates the guest, Templating that the guest becomes a template.
	Creating, Templating bool
	// Running says that the guest runs during and after the edit, Starts that the task starts or restarts it.
	Running, Starts bool
}

// Flaw is a reason for which Proxmox VE refuses a config.
type Flaw struct {
	module.Diagnosis
	// AtWrite says that the task's own call is refused. Otherwise it is the guest's next start.
	AtWrite bool
	// OfSetup says that it rests on the node's files, storages or network, which another task can change.
	OfSetup bool
	// Path is the file or device that it rests on, if the rule knows one.
	Path string
}

// moment is a set of calls in which Proxmox VE applies a rule.
type moment int

const (
	atCreate moment = 1 << iota
	atUpdate
	atResize
	atTemplate
	atStart
	atWrite = atCreate | atUpdate
)

// rule is one refusal of Proxmox VE or QEMU. The tables follow qemu-server 9.2.6, pve-container 6.1.10 and pve-storage
// 9.1.7. What an option needs of a node's files and interfaces is in the ties of package guest.
type rule struct {
	at moment
	// keys are the families that it checks, each key alone. Without any, it checks the whole config once.
	keys, fix string
	// saw is what is wrong; "" if nothing is.
	saw func(s *subject) string
}

// subject is what a rule looks at: a proposal on a host, and one of its keys with the properties p.
type subject struct {
	Proposal
	host    Host
	key     string
	p       properties
	ofSetup bool
	path    string
}

var rules = map[guest.Kind][]rule{
	guest.VM: slices.Concat(armRules, processorRules, memoryRules, deviceRules, diskRules, sharedRules),
	guest.CT: slices.Concat(containerRules, sharedRules),
}

// Flaws are the reasons for which Proxmox VE would refuse the proposal's calls, or the next start, on a host.
func (p Proposal) Flaws(host Host) (flaws []Flaw) {
	all := sorted(p.After.Next)
	for _, r := range rules[p.After.Kind] {
		keys, families := []string{""}, strings.Fields(r.keys)
		if len(families) > 0 {
			keys = lists.Filter(all, func(key string) bool { return slices.Contains(families, family(key)) })
		}
		for _, key := range keys {
			at := r.at & p.moments(key)
			if at == 0 {
				continue
			}
			s := &subject{Proposal: p, host: host, key: key}
			s.p = formatOf(p.After.Kind, key).parse(cmp.Or(p.Edit.Set[key], p.After.Next[key]))
			if saw := r.saw(s); saw != "" {
				flaws = append(flaws, Flaw{AtWrite: at != atStart, OfSetup: s.ofSetup, Path: s.path, Diagnosis: module.Diagnosis{Saw: saw, Fix: r.fix}})
			}
		}
	}
	return flaws
}

// moments are those that a key goes through.
func (p Proposal) moments(key string) moment {
	at := atStart
	if _, set := p.Edit.Set[key]; p.Creating {
		at |= atCreate
	} else if set || key == "" && p.Edit.Writes() {
		at |= atUpdate
	}
	if slices.ContainsFunc(p.Edit.Resize, func(r Resize) bool { return r.Disk == key }) {
		at |= atResize
	}
	if p.Templating {
		at |= atTemplate
	}
	return at
}

// Reserves are the bytes that new and grown volumes take at once, by storage. A thin storage sets nothing aside.
func (p Proposal) Reserves(host Host) map[string]int64 {
	bytes := map[string]int64{}
	for key, value := range p.After.Next {
		volume, size := p.After.volume(key, value), guest.ParseSize(p.After.size(key))
		if volume == p.Before.volume(key, p.Before.Next[key]) {
			size -= guest.ParseSize(p.Before.size(key))
		} else if !strings.HasSuffix(volume, "-"+key) { // only a planned volume is named after its key
			continue
		}
		if name := storageOf(volume); formatOf(p.After.Kind, key).drive && size > 0 && thick(host.Storage(name), p.After.Kind) {
			bytes[name] += size
		}
	}
	return bytes
}

func thick(s config.Section, kind guest.Kind) bool {
	zvol := s.Type == "zfs" || s.Type == "zfspool" && kind == guest.VM
	return s.Type == "lvm" || zvol && !s.Is("sparse") || slices.Contains([]string{"full", "falloc"}, s.Values["preallocation"])
}

// AtStart are the options whose needs a node must show before a start. A container's physical card is not among them:
// its node does not see that while the container runs.
func (c Config) AtStart() map[string]string {
	values := maps.Clone(c.Next)
	values["lxc.mount.entry"] = optionalMount.ReplaceAllString(values["lxc.mount.entry"], "")
	maps.DeleteFunc(values, func(key, value string) bool {
		card, links := strings.CutSuffix(key, ".link")
		return value == "" || family(key) == "unused" || key == "cicustom" && c.cloudInitDrive() == "" ||
			links && c.Next[card+".type"] == "phys"
	})
	return values
}

// optionalMount matches the lines of lxc.mount.entry without whose source a container starts.
var optionalMount = lazy.Compile(`(?m)^(\S+[ \t]+){3}(\S+,)?optional\b.*\n?`)

// say is a rule's answer: the text if wrong is true.
func say(wrong bool, format string, args ...any) string {
	if !wrong {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// get is the main value of a key, or its default.
func (s *subject) get(key string) string {
	f := formatOf(s.After.Kind, key)
	return cmp.Or(f.parse(s.After.Next[key])[f.bare], f.unset[f.bare])
}

func (s *subject) number(key string) int { return number(s.get(key)) }
func (s *subject) on(key string) bool    { return config.Bool(s.get(key)) }
func (s *subject) node() *guest.Node     { return s.host.Node() }

// number is 0 for a text that is none.
func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return n
}

// all are the keys of a family that the config has.
func (s *subject) all(name string) []string {
	return slices.DeleteFunc(sorted(s.After.Next), func(key string) bool { return key == name || family(key) != name })
}

func (s *subject) holds(script string, args ...string) bool {
	s.ofSetup = true
	return s.host.Holds(script, args...)
}

// holdsAt is holds for a condition on one path, which the flaw then names.
func (s *subject) holdsAt(script, path string) bool {
	holds := s.holds(script, path)
	if holds {
		s.path = path
	}
	return holds
}

func (s *subject) missing(path string) bool { return s.holdsAt(`! test -e "$1"`, path) }

func oneOf(word, words string) bool { return slices.Contains(strings.Fields(words), word) }
