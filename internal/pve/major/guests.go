package major

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Versions of systemd in a container, as pve-container draws the lines.
const (
	systemdCgroup2 = 232
	systemdNesting = 242
)

// initScript prints the ID of each running container, and the version of systemd if that is its init. It looks at the process from
// outside, and runs nothing of the guest's. A systemd without the shared library is older than 231.
//
//go:embed container_init.sh
var initScript string

var initsRead = scriptRead("inits", 120, only8+shellfile.Fill(initScript))

var guestReads = surveyReads{
	initsRead,
	grepRead("containers", "-H", `^(\[|(rootfs|features|unprivileged|template|lock):)`, "/etc/pve/lxc/*.conf"),
	grepRead("machines", "-H", `^(\[|(hostpci[0-9]+|template):)`, "/etc/pve/qemu-server/*.conf"),
}

// Guests examines running containers, and VMs with PCI devices.
var Guests = guestReads.survey("guests", func(node nodeTexts) ([]Finding, error) { return judgeGuests(node), nil })

var guestOptionLine = lazy.Compile(`(?m)^/.*?/(\d+)\.conf:(.*)`)

// guestOptions reads lines of guest configs, by guest ID. Pending values count, and snapshots do not.
func guestOptions(text string) map[string]map[string]string {
	guests, inSnapshot := map[string]map[string]string{}, map[string]bool{}
	for _, m := range guestOptionLine.FindAllStringSubmatch(text, -1) {
		id, line := m[1], strings.TrimSpace(m[2])
		if guests[id] == nil {
			guests[id] = map[string]string{}
		}
		if strings.HasPrefix(line, "[") {
			inSnapshot[id] = line != "[PENDING]" && line != "[pve:pending]"
		} else if key, value, _ := strings.Cut(line, ":"); !inSnapshot[id] {
			guests[id][key] = strings.TrimSpace(value)
		}
	}
	return guests
}

func containerInits(text string) map[string]string {
	inits := map[string]string{}
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) == 2 {
			inits[f[0]] = f[1]
		}
	}
	return inits
}

func judgeGuests(node nodeTexts) []Finding {
	var findings []Finding
	containers, inits := guestOptions(node["containers"]), containerInits(node["inits"])
	for _, id := range slices.Sorted(maps.Keys(containers)) {
		switch systemd, err := strconv.Atoi(inits[id]); {
		case err != nil: // stopped, or another init
		case systemd < systemdCgroup2:
			findings = append(findings, oldContainer(id))
		case systemd >= systemdNesting:
			findings = append(findings, missingNesting(id, systemd, containers[id])...)
		}
	}
	machines := guestOptions(node["machines"])
	for _, id := range slices.Sorted(maps.Keys(machines)) {
		devices := lists.Without(slices.Sorted(maps.Keys(machines[id])), "template")
		if len(devices) > 0 && !config.Bool(machines[id]["template"]) {
			findings = append(findings, Finding{
				Name: "vm:passthrough:" + id, Kind: Decision, Text: fmt.Sprintf("VM %s has PCI passthrough (%s), which may fail with the new kernel", id, strings.Join(devices, ", ")),
				Advice: "check that the new kernel supports the device, and test the VM after the node's upgrade. If passthrough fails, pin the old kernel",
			})
		}
	}
	return findings
}

// OldContainerName is the name of the decision about a container that needs cgroup v1.
func OldContainerName(id string) string { return "container:cgroup:" + id }

func oldContainer(id string) Finding {
	return Finding{
		Name: OldContainerName(id), Kind: Decision,
		Advice: "upgrade the container's OS, move its services to a VM, or shut down the container and confirm that it will stay stopped",
		Text:   fmt.Sprintf("container %s has a systemd older than %d, which needs cgroup v1: it will not start on Proxmox VE 9", id, systemdCgroup2),
	}
}

// missingNesting enables nesting only where it is Proxmox's default for new containers, and was not switched off on purpose.
func missingNesting(id string, systemd int, options map[string]string) []Finding {
	features := options["features"]
	nesting := config.ParseProperties(features, "")["nesting"]
	f := Finding{Name: "container:nesting:" + id, Text: fmt.Sprintf("container %s runs systemd %d without nesting, so some of its services may fail", id, systemd)}
	switch {
	case nesting != "" && config.Bool(nesting):
		return nil
	case nesting != "":
		f.Advice = "nesting is explicitly disabled, so pxrun does not enable it"
	case !config.Bool(options["unprivileged"]):
		f.Advice = "nesting stays disabled, because it would give a privileged container access to the node"
	case options["lock"] != "":
		f.Advice = "enable nesting when the container is no longer locked"
	default:
		set := "pct set " + id
		f.Kind, f.Repair = Fixable, &Repair{
			Summary: "enable nesting for container " + id + ", from its next start", Script: set + " --features nesting=1", Revert: set + " --delete features",
			Files: []string{"/etc/pve/lxc/" + id + ".conf"},
		}
		if features != "" {
			f.Repair.Script, f.Repair.Revert = set+" --features "+shellescape.Quote(features+",nesting=1"), set+" --features "+shellescape.Quote(features)
		}
	}
	return []Finding{f}
}

// Unexamined are the containers of a node that Guests cannot look into, because they are stopped.
type Unexamined struct {
	IDs []string
	// Among counts all containers of the node.
	Among int
	// Locked says that a task works on a container. FullChecker ignores locks, and must not run then.
	Locked bool
}

// ParseUnexamined reads the output of the command of Guests.
func ParseUnexamined(r transport.Result) (Unexamined, error) {
	var u Unexamined
	node, err := guestReads.parse(r)
	inits := containerInits(node["inits"])
	for id, options := range guestOptions(node["containers"]) {
		u.Among++
		u.Locked = u.Locked || options["lock"] != ""
		if inits[id] == "" && !config.Bool(options["template"]) {
			u.IDs = append(u.IDs, id)
		}
	}
	slices.Sort(u.IDs)
	return u, err
}

// FullChecker also examines stopped containers. It mounts them, so a plan cannot run it.
var FullChecker = transport.Command{Script: checklistScript("pve8to9 --full"), Mutates: true, Timeout: 30 * time.Minute}

var containerMessage = lazy.Compile(`^(Found|Failed to) .*\bCTs?\b`)

// JudgeContainers reads what FullChecker says about containers.
func JudgeContainers(stdout []byte) ([]Finding, error) {
	messages, err := ParseChecklist(stdout)
	var findings []Finding
	for _, m := range messages {
		if !containerMessage.MatchString(m.Text) {
			continue
		}
		findings = append(findings, judgeMessage("pve8to9", m, nil)...)
		if m.Level == LevelFail {
			findings = append(findings, Finding{Name: "container:unexamined", Text: "pve8to9 stops at the first container that needs cgroup v1", Advice: "check the node's other stopped containers manually"})
		}
	}
	return findings, err
}
