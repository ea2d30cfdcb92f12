package labsite

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// mapEntry is a map block of any kind of mapping.
type mapEntry struct {
	Node                  []string
	Path, ID, SubsystemID string
	IOMMUGroup            *int
}

// addMapped gives the nodes the devices and directories that mappings name.
func addMapped(spec *lab.Spec, doc *runbooks.Document) {
	type mapping struct {
		Map  []mapEntry
		Mdev bool
	}
	for _, kind := range []string{"pci", "usb", "dir"} {
		for _, task := range onNodes[mapping](doc, "mapping_"+kind) {
			h := &spec.Hosts[task.host]
			if h.Files == nil {
				h.Files = map[string]string{}
			}
			for _, e := range task.args.Map {
				switch {
				case !slices.Contains(e.Node, h.Name):
				case kind == "pci":
					e.addPCI(h.Files, task.args.Mdev)
				case kind == "usb":
					dir := "/sys/bus/usb/devices/" + cmp.Or(e.Path, fmt.Sprint("9-", len(h.Files)))
					h.Files[dir+"/idVendor"], h.Files[dir+"/idProduct"] = idFiles("", e.ID)
				default:
					h.Files[strings.TrimSuffix(e.Path, "/")+"/"] = ""
				}
			}
		}
	}
}

func idFiles(prefix, id string) (vendor, device string) {
	vendor, device, _ = strings.Cut(strings.ToLower(cmp.Or(id, "1234:5678")), ":")
	return prefix + vendor + "\n", prefix + device + "\n"
}

func (e mapEntry) addPCI(files map[string]string, mdev bool) {
	for address := range strings.SplitSeq(strings.ToLower(e.Path), ";") {
		if strings.Count(address, ":") == 1 {
			address = "0000:" + address
		}
		if !strings.Contains(address, ".") {
			address += ".0"
		}
		dir := "/sys/bus/pci/devices/" + address
		if files[dir+"/vendor"] != "" {
			continue
		}
		files[dir+"/vendor"], files[dir+"/device"] = idFiles("0x", e.ID)
		files[dir+"/subsystem_vendor"], files[dir+"/subsystem_device"] = idFiles("0x", e.SubsystemID)
		files[fmt.Sprintf("/sys/kernel/iommu_groups/%d/devices/%s", *cmp.Or(e.IOMMUGroup, new(1)), address)] = ""
		if mdev {
			files[dir+"/mdev_supported_types/"] = ""
		}
	}
}

var zfsCreate = lazy.Compile(`(?m)\bzfs create [^;&|\n]*?\s?([A-Za-z][\w.:-]*/[\w./:-]+) *(?:$|[;&|])`)

// addDatasetPools gives the nodes the pools in which tasks create data sets, and takes away the data sets that addBackends has
// made in their place.
func addDatasetPools(spec *lab.Spec, doc *runbooks.Document) {
	type maker struct {
		Name, Run string
		Argv      []string
	}
	for _, task := range slices.Concat(onNodes[maker](doc, "zfs_dataset"), onNodes[maker](doc, "command")) {
		h, names := &spec.Hosts[task.host], strings.Fields(task.args.Name)
		for _, m := range zfsCreate.FindAllStringSubmatch(task.args.Run+strings.Join(task.args.Argv, " "), -1) {
			names = append(names, m[1])
		}
		for _, name := range names {
			pool, _, _ := strings.Cut(name, "/")
			h.Pools = append(slices.DeleteFunc(h.Pools, func(other string) bool { return other == name || other == pool }), pool)
		}
	}
}
