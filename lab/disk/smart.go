package disk

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// Ailments are what SMART can tell of a disk: it fails, has sectors that it cannot read (pending), or is worn; a silent one tells
// nothing, as disks of virtual machines and behind some controllers do.
var Ailments = []string{"failing", "pending", "worn", "silent"}

// Ail changes what is wrong with a disk; "" is nothing.
func (d *Disks) Ail(name, what string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	on := d.byName(name)
	if on == nil {
		return fmt.Errorf("there is no disk %q", name)
	}
	if what != "" && !slices.Contains(Ailments, what) {
		return fmt.Errorf("unknown problem %q: use one of %s", what, strings.Join(Ailments, ", "))
	}
	on.ails = what
	return nil
}

// The bits of smartctl's exit status.
const (
	smartUsage   = 1 << 0
	smartNoOpen  = 1 << 1
	smartFailing = 1 << 3
	smartPrefail = 1 << 4
)

func (d *Disks) smartctl(_ context.Context, p *machine.Proc) int {
	o, rest, _ := options(p.Args(), "d:n:l:", "device", "nocheck", "log")
	asJSON := o.has("j", "json")
	if o.has("scan", "scan-open") {
		d.scan(p, asJSON, o.has("scan-open"))
		return 0
	}
	if len(rest) != 1 {
		p.Println("smartctl: no device specified")
		return smartUsage
	}
	d.mu.Lock()
	_, on := d.find(d.resolveLocked(p.View(), namespace(rest[0])))
	var disk device
	if on != nil {
		disk = *on
	}
	d.mu.Unlock()
	if on == nil {
		if asJSON {
			p.Printf(`{"smartctl":{"exit_status":%d,"messages":[{"string":"Smartctl open device: %s failed: No such device","severity":"error"}]}}`+"\n", smartNoOpen, rest[0])
		} else {
			p.Printf("Smartctl open device: %s failed: No such device\n", rest[0])
		}
		return smartNoOpen
	}
	exit := 0
	if disk.ails == "failing" {
		exit = smartFailing | smartPrefail
	}
	if asJSON {
		text, err := json.MarshalIndent(disk.smart(exit, o), "", "  ")
		if err != nil {
			return p.Fail(smartUsage, "%s", err)
		}
		p.Println(string(text))
		return exit
	}
	p.Printf("smartctl 7.4 2024-10-15 r5620 [x86_64-linux-%s] (local build)\n\n", p.Machine.Kernel())
	if o.has("i", "a", "x", "info", "all") {
		p.Printf("=== START OF INFORMATION SECTION ===\nDevice Model:     %s\nSerial Number:    %s\nUser Capacity:    %d bytes\n\n", disk.spec.Model, disk.spec.Serial, disk.size)
	}
	if o.has("H", "a", "x", "health", "all") && disk.ails != "silent" {
		verdict := "PASSED"
		if exit != 0 {
			verdict = "FAILED!\nDrive failure expected in less than 24 hours. SAVE ALL DATA."
		}
		p.Println("=== START OF READ SMART DATA SECTION ===\nSMART overall-health self-assessment test result: " + verdict)
	}
	return exit
}

// protocol is how smartctl speaks with a disk.
func (on *device) protocol() string {
	if on.spec.nvme() {
		return "nvme"
	}
	return "sat"
}

// controller is what smartctl calls a disk: those with NVMe by their controller.
func (on *device) controller() string { return "/dev/" + strings.TrimSuffix(on.name, "n1") }

var nvmeController = regexp.MustCompile(`^/dev/nvme\d+$`)

// namespace is the disk that a device of smartctl is.
func namespace(device string) string {
	if nvmeController.MatchString(device) {
		return device + "n1"
	}
	return device
}

// scan lists the disks that smartctl can ask. Only when it opens them does it see that what looks like SCSI is SATA behind it.
func (d *Disks) scan(p *machine.Proc, asJSON, opened bool) {
	d.mu.Lock()
	devices := []map[string]string{}
	for _, on := range d.disks {
		kind := on.protocol()
		if kind == "sat" && !opened {
			kind = "scsi"
		}
		if !on.gone {
			devices = append(devices, map[string]string{"name": on.controller(), "info_name": on.controller(), "type": kind})
		}
	}
	d.mu.Unlock()
	if !asJSON {
		for _, one := range devices {
			p.Printf("%s -d %s # %s, device\n", one["name"], one["type"], one["name"])
		}
		return
	}
	text, _ := json.MarshalIndent(map[string]any{"devices": devices}, "", "  ") // texts have a form in JSON
	p.Println(string(text))
}

// smart is what smartctl tells of a disk as JSON: health with -H, values with -A.
func (on *device) smart(exit int, o flags) map[string]any {
	told := map[string]any{
		"smartctl":   map[string]any{"exit_status": exit},
		"device":     map[string]any{"name": "/dev/" + on.name, "type": on.protocol(), "protocol": map[bool]string{true: "NVMe", false: "ATA"}[on.spec.nvme()]},
		"model_name": on.spec.Model, "serial_number": on.spec.Serial, "rotation_rate": on.rpm(),
	}
	if o.has("i", "a", "x", "info", "all") {
		told["smart_support"] = map[string]any{"available": on.ails != "silent"}
	}
	if on.ails == "silent" || o.get("d", "device") == "scsi" { // in SCSI's own terms a SATA disk tells nothing
		return told
	}
	if o.has("H", "a", "x", "health", "all") {
		told["smart_status"] = map[string]any{"passed": on.ails != "failing"}
	}
	if !o.has("A", "a", "x", "attributes", "all") {
		return told
	}
	worn, pending := 3, 0
	switch on.ails {
	case "worn":
		worn = 98
	case "pending":
		pending = 8
	}
	if on.spec.nvme() {
		told["nvme_smart_health_information_log"] = map[string]any{
			"critical_warning": exit, "temperature": 35, "available_spare": 100, "available_spare_threshold": 10, "percentage_used": worn, "media_errors": pending,
		}
		return told
	}
	if logs := slices.Concat(o["l"], o["log"]); !on.spec.Rotational && (slices.Contains(logs, "ssd") || slices.Contains(logs, "devstat") || o.has("x", "xall")) {
		told["ata_device_statistics"] = map[string]any{"pages": []any{map[string]any{"number": 7, "name": "Solid State Device Statistics", "table": []any{
			map[string]any{"offset": 8, "name": "Percentage Used Endurance Indicator", "size": 1, "value": worn, "flags": map[string]any{"valid": true, "normalized": true}},
		}}}}
	}
	var table []any
	for _, a := range []struct {
		id   int
		name string
		raw  int
	}{{5, "Reallocated_Sector_Ct", pending / 4}, {9, "Power_On_Hours", 17808}, {197, "Current_Pending_Sector", pending}, {198, "Offline_Uncorrectable", pending}} {
		table = append(table, map[string]any{"id": a.id, "name": a.name, "value": 100, "thresh": 10, "raw": map[string]any{"value": a.raw, "string": fmt.Sprint(a.raw)}})
	}
	told["ata_smart_attributes"] = map[string]any{"table": table}
	return told
}
