package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Args are what all three kinds take. E is an entry of the kind.
type Args[E block] struct {
	Name       string   `hcl:"name,optional" pve:"id,key" doc:"Mapping name (default: the task's name)."`
	Comment    *string  `hcl:"comment,optional" pve:"description" doc:"A description."`
	Map        []E      `hcl:"map,block" doc:"The device or directory on a node. If given, these blocks replace all entries."`
	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Guests that may lose the mapping." example:"[\"guest 100\"]"`
	object.Common
}

// traitsOf returns the traits of one kind of mapping.
func traitsOf(rank int, makes traits.Thing, file string, needs ...traits.Ref) traits.Traits {
	return traits.Traits{
		Topic:         traits.Guests,
		Rank:          rank,
		Effects:       forecast.Maps,
		Makes:         traits.Ref{Thing: makes, In: "label|name"},
		Needs:         needs,
		Part:          traits.BeforeRestore,
		Import:        traits.Import{Runbook: "mappings", First: true, Files: []string{file}},
		NotInSnapshot: true,
	}
}

type usbArgs struct {
	Args[usbBlock]
}

// Traits implements traits.Declarer.
func (usbArgs) Traits() traits.Traits {
	return traitsOf(8, traits.USBMapping, "mapping/usb.cfg", traits.Ref{Thing: traits.USB, In: "id|path"})
}

type dirArgs struct {
	Args[dirBlock]
}

// Traits implements traits.Declarer.
func (dirArgs) Traits() traits.Traits {
	return traitsOf(9, traits.DirMapping, "mapping/directory.cfg", traits.Ref{Thing: traits.Path, In: "path", Form: traits.AbsolutePath})
}

type pciArgs struct {
	Args[pciBlock]
	Mdev *bool `hcl:"mdev,optional" pve:"mdev,unset=0" doc:"Provide mediated devices (default: detected)."`
	Live *bool `hcl:"live_migration_capable,optional" pve:"live-migration-capable,unset=0" doc:"Whether device and driver support live migration."`
}

// Traits implements traits.Declarer.
func (pciArgs) Traits() traits.Traits {
	return traitsOf(7, traits.PCIMapping, "mapping/pci.cfg", traits.Ref{Thing: traits.PCI, In: "path", Form: traits.PCIAddress})
}

type pciBlock struct {
	Node        inventory.Refs `hcl:"node" doc:"One or more nodes." example:"cluster.lab.pve1"`
	Path        string         `hcl:"path" doc:"PCI addresses, separated by semicolons. Omit the function to pass all functions." example:"\"0000:01:00.0\""`
	ID          string         `hcl:"id,optional" doc:"VENDOR:DEVICE, as lspci -n shows it (default: detected)."`
	SubsystemID string         `hcl:"subsystem_id,optional" doc:"The subsystem's VENDOR:DEVICE (default: detected)."`
	IOMMUGroup  *int           `hcl:"iommu_group,optional" min:"0" doc:"The IOMMU group (default: read from the node)."`
	Comment     *string        `hcl:"comment,optional" doc:"A description, without commas (default: unchanged)."`
}

type usbBlock struct {
	Node    inventory.Refs `hcl:"node" doc:"One or more nodes." example:"cluster.lab.pve1"`
	ID      string         `hcl:"id,optional" doc:"VENDOR:PRODUCT, as lsusb shows it (default: read from the port)."`
	Path    string         `hcl:"path,optional" doc:"The USB port, as BUS-PORT (default: any port)." example:"\"1-2.4\""`
	Comment *string        `hcl:"comment,optional" doc:"A description, without commas (default: unchanged)."`
}

type dirBlock struct {
	Node inventory.Refs `hcl:"node" doc:"One or more nodes." example:"cluster.lab.nodes"`
	Path string         `hcl:"path" doc:"The directory. It must exist." example:"\"/tank/media\""`
}

// entry is one line of a mapping, by the names of Proxmox VE.
type entry map[string]string

type block interface {
	entry() (inventory.Refs, entry)
}

var withoutDomain = lazy.Compile(`(^|;)([a-f0-9]{2}:)`)

func (b pciBlock) entry() (inventory.Refs, entry) {
	e := entry{
		"path": withoutDomain.ReplaceAllString(strings.ToLower(b.Path), "${1}0000:$2"),
		"id":   strings.ToLower(b.ID), "subsystem-id": strings.ToLower(b.SubsystemID),
	}
	if b.IOMMUGroup != nil {
		e["iommugroup"] = strconv.Itoa(*b.IOMMUGroup)
	}
	return b.Node, e.withComment(b.Comment)
}

func (b usbBlock) entry() (inventory.Refs, entry) {
	return b.Node, entry{"path": b.Path, "id": strings.ToLower(b.ID)}.withComment(b.Comment)
}

// withComment adds a declared comment. An empty one stays in the entry until complete, and removes the stored comment.
func (e entry) withComment(comment *string) entry {
	if comment != nil {
		e["description"] = *comment
	}
	return e
}

func (b dirBlock) entry() (inventory.Refs, entry) { return b.Node, entry{"path": b.Path} }

// entries has one entry for each node of each block.
func (a Args[E]) entries() (all []entry) {
	for _, b := range a.Map {
		nodes, e := b.entry()
		maps.DeleteFunc(e, func(name, value string) bool { return value == "" && name != "description" })
		for _, node := range nodes {
			e["node"] = node
			all = append(all, maps.Clone(e))
		}
	}
	return all
}

func (a Args[E]) allowed() []string { return a.AllowInUse }

func (e entry) String() string { return config.FormatProperties(e) }

func parseEntries(text string) (all []entry) {
	for line := range strings.Lines(text) {
		all = append(all, config.ParseProperties(strings.TrimSpace(line), ""))
	}
	return all
}

var (
	configID = lazy.Compile(`^[A-Za-z][\w-]+$`)
	deviceID = lazy.Compile(`^([a-f0-9]{4}:[a-f0-9]{4})?$`)
	pciPath  = lazy.Compile(`^([a-f0-9]{4,}:[a-f0-9]{2}:[a-f0-9]{2}(\.[a-f0-9])?(;|$))+$`)
	usbPath  = lazy.Compile(`^(\d+-\d+(\.\d+)*)?$`)
	dirPath  = lazy.Compile(`^/[^;,=()\n]+$`)
)

func checkIDs(e entry) error {
	if !deviceID.MatchString(e["id"]) || !deviceID.MatchString(e["subsystem-id"]) {
		return errors.New("an ID must be two numbers of four hexadecimal digits, such as 10de:2231")
	}
	if strings.ContainsAny(e["description"], ",\n") {
		return schema.At("comment", errors.New("the comment must not contain a comma or a line break"))
	}
	return nil
}

// Validate checks the forms.
func (b pciBlock) Validate() error {
	_, e := b.entry()
	if !pciPath.MatchString(e["path"]) {
		return schema.At("path", fmt.Errorf("%q is not a PCI address such as 0000:01:00.0", b.Path))
	}
	return checkIDs(e)
}

// Validate checks the forms.
func (b usbBlock) Validate() error {
	if !usbPath.MatchString(b.Path) || b.Path+b.ID == "" {
		return errors.New(`a USB entry needs an id such as "1a86:7523", or a path such as "1-2.4"`)
	}
	_, e := b.entry()
	return checkIDs(e)
}

// Validate checks the path.
func (b dirBlock) Validate() error {
	if !dirPath.MatchString(b.Path) {
		return schema.At("path", errors.New("the path must be absolute and must not contain any of ; , = ( )"))
	}
	return nil
}

// ValidateTask checks the name, and that no guest finds two entries where it needs one.
func (a Args[E]) ValidateTask(task string) error {
	if name := cmp.Or(a.Name, task); !configID.MatchString(name) {
		return fmt.Errorf("%q is not a valid mapping name: use a letter, then letters, digits, - and _", name)
	}
	var seen []string
	for _, e := range a.entries() {
		place := e["node"]
		if _, several := any(a.Map).([]pciBlock); several {
			place = e["path"] + " on " + place
		}
		if slices.Contains(seen, place) {
			return fmt.Errorf("%s is mapped twice", place)
		}
		seen = append(seen, place)
	}
	return nil
}
