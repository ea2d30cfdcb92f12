package night_test

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// This file is the oracle for the policy auto. It reads the lab's files and the site, and shares no code with pxrun's decision.

// way is what the policy auto promises for a running guest whose node reboots.
type way string

const (
	migratesLive way = "migrates live"
	restarts     way = "restarts on another node"
	shutsDown    way = "is shut down"
	isRefused    way = "is refused"
)

const setupCD = "local:iso/setup.iso,media=cdrom"

var (
	shutdownByID  = regexp.MustCompile(`"?\b(\d+)"? *= *"shutdown"`)
	guestIdentity = regexp.MustCompile(`^(guest_policy:\d+):[0-9a-f]{6}$`)
)

func hasLocalCD(values map[string]string) bool {
	return strings.HasPrefix(values["ide2"], "local:iso/")
}

// holdOf says what keeps a guest of a year on its node, by the rules of qm and pct migrate; "" if nothing does.
func holdOf(c *guest.Config, nodes int) string {
	hasLocalDisk := strings.HasPrefix(c.Values["scsi0"]+c.Values["rootfs"], "thin:")
	switch {
	case nodes == 1:
		return "no other node"
	case c.Values["hostpci0"] != "" || c.Values["usb0"] != "":
		return "a device"
	case hasLocalDisk && len(c.Snapshots) > 0:
		return "a snapshot"
	case hasLocalCD(c.Values):
		return "a CD"
	case slices.ContainsFunc(slices.Collect(maps.Values(c.Snapshots)), hasLocalCD):
		return "a CD in a snapshot"
	}
	return ""
}

func wayOf(hold string, container, underHA bool) way {
	switch {
	case hold != "" && underHA:
		return isRefused
	case hold != "":
		return shutsDown
	case container:
		return restarts
	}
	return migratesLive
}

func (r *resident) serviceID() string {
	if r.Type == "lxc" {
		return fmt.Sprint("ct:", r.ID)
	}
	return fmt.Sprint("vm:", r.ID)
}

func (y *year) isUnderHA(r *resident) bool {
	return strings.Contains(y.file("pve1", "/etc/pve/ha/resources.cfg"), strings.Replace(r.serviceID(), ":", ": ", 1)+"\n")
}

func (y *year) configOf(r *resident) *guest.Config {
	folder := map[string]string{"qm": "qemu-server", "pct": "lxc"}[r.tool()]
	text := y.file("pve1", fmt.Sprintf("/etc/pve/nodes/%s/%s/%d.conf", y.nodeOf(r.ID), folder, r.ID))
	require.NotEmpty(y.t, text, "guest %d has no config", r.ID)
	return guest.ParseConfig(text)
}

// setPolicy writes auto into the site, or removes it. pxrun init writes it only if some guest needs a policy.
func (y *year) setPolicy() {
	site, err := os.ReadFile(y.timer.site)
	require.NoError(y.t, err)
	file := y.parse(string(site))
	defaults := lists.First(file.Body().Blocks(), func(b *hclwrite.Block) bool { return b.Type() == "defaults" }).Body()
	for _, name := range []string{"policy", "containers"} {
		present := defaults.GetAttribute(name)
		if y.auto {
			defaults.SetAttributeValue(name, cty.StringVal("auto"))
		} else if present != nil && strings.Contains(string(present.BuildTokens(nil).Bytes()), `"auto"`) {
			defaults.RemoveAttribute(name)
		}
	}
	require.NoError(y.t, os.WriteFile(y.timer.site, file.Bytes(), 0o600))
}

// noteListedGuests records for which guest each policy shutdown of the site was written.
func (y *year) noteListedGuests() {
	site, err := os.ReadFile(y.timer.site)
	require.NoError(y.t, err)
	defaults := y.parse(string(site)).Body().FirstMatchingBlock("defaults", []string{"rolling_upgrade"}).Body()
	listed := map[int]*resident{}
	if byID := defaults.GetAttribute("guests"); byID != nil {
		for _, match := range shutdownByID.FindAllStringSubmatch(string(byID.Expr().BuildTokens(nil).Bytes()), -1) {
			id, _ := strconv.Atoi(match[1])
			owner, known := y.listed[id]
			if !known {
				owner = y.guests[id]
			}
			listed[id] = owner
			if r := y.guests[id]; r != nil && strings.Contains(string(site), fmt.Sprintf(`accept "guest_policy:%d:`, id)) {
				r.confirmed = true
			}
		}
	}
	y.listed = listed
}

// prospect is a running guest on the eve of a night.
type prospect struct {
	*resident
	way        way
	hold, node string
	boots      int
	// listed says that the site gives the guest the policy shutdown by its ID. That replaces auto.
	listed bool
	// inherited says that the entry was written for an earlier guest with this ID, so that auto applies until the admin confirms it.
	inherited bool
}

// eve is the cluster just before a night.
type eve struct {
	guests     map[int]prospect
	hasUpdates bool
	offline    string // a node, or ""
}

func (y *year) observeEve() eve {
	e := eve{guests: map[int]prospect{}, hasUpdates: len(y.undone()) > 0}
	if y.asleep {
		e.offline = y.sleeper
	}
	for _, s := range y.lab.Guests().List() {
		if r := y.guests[s.ID]; s.ID < firstVisitor && r.Running {
			hold := holdOf(y.configOf(r), len(y.awake()))
			owner, listed := y.listed[s.ID]
			e.guests[s.ID] = prospect{
				resident: r, way: wayOf(hold, r.Type == "lxc", y.isUnderHA(r)), hold: hold, node: s.Node, boots: s.Boots,
				listed: listed && (owner == r || r.confirmed), inherited: listed && owner != r,
			}
		}
	}
	return e
}

// heldServer finds the guest that runs a host of the lab, if that guest cannot migrate.
func (e eve) heldServer(system string) (prospect, bool) {
	return lists.Find(slices.Collect(maps.Values(e.guests)), func(p prospect) bool { return p.System == system && p.hold != "" })
}

// checkWays requires that each guest that was down has taken its way. requireUnharmed requires that it runs again.
func (y *year) checkWays(e eve, outages []guest.Outage) {
	downtimes := admin.Downtimes(outages)
	for _, s := range y.lab.Guests().List() {
		p, ran := e.guests[s.ID]
		if !ran {
			continue
		}
		ranElsewhere := slices.ContainsFunc(outages, func(o guest.Outage) bool { return o.Guest == s.ID && o.Node != p.node })
		moved := ranElsewhere || s.Node != p.node
		switch stopped := downtimes[s.ID] > 0 || s.Boots != p.boots; {
		case !stopped && moved:
			y.count("ways: migrated live", s.ID)
			assert.Equal(y.t, migratesLive, p.way, "guest %d has migrated live, so the oracle or the lab is wrong", s.ID)
		case !stopped:
		case p.listed:
			y.count("ways: listed in the site, and otherwise "+string(p.way), s.ID)
			assert.True(y.t, y.justifiesEntry(e, p), "guest %d could move, but stops for an entry that pxrun has advised", s.ID)
		case moved:
			y.count("ways: restarted on another node", s.ID)
			assert.Equal(y.t, restarts, p.way, "guest %d has restarted on another node", s.ID)
		default:
			y.count("ways: shut down for "+p.hold, s.ID)
			assert.Equal(y.t, shutsDown, p.way, "guest %d was shut down", s.ID)
		}
	}
}

// justifiesEntry reports whether a listed guest cannot move, stops with its NAS, or has been reported as stopping needlessly.
func (y *year) justifiesEntry(e eve, p prospect) bool {
	_, nasIsHeld := e.heldServer("nas")
	reported := strings.Contains(y.diary.String(), fmt.Sprintf("guest_policy:%d:downtime", p.ID))
	return p.hold != "" || (nasIsHeld && p.onSharedStorage()) || reported
}

// refusals maps the name of each problem that may refuse the night to its reason. Only a drain asks about guests.
func (e eve) refusals() map[string]string {
	reasons := map[string]string{}
	if e.offline != "" {
		reasons["offline:"+e.offline] = "an absent node"
	}
	if !e.hasUpdates {
		return reasons
	}
	nas, nasIsHeld := e.heldServer("nas")
	for _, p := range e.guests {
		if p.way == isRefused && (!p.listed || p.inherited) {
			reasons["guest:"+p.subject()] = "under HA, and held by " + p.hold
		}
		if p.way == isRefused && p.inherited { // the same refusal also asks whether the old entry is meant
			reasons[fmt.Sprint("guest_policy:", p.ID)] = "under HA, and held by " + p.hold
		}
		if nasIsHeld && p.onSharedStorage() {
			reasons["infrastructure:"+nas.subject()+":clients"] = "the NAS has clients, and is held by " + nas.hold
		}
	}
	if arbiter, held := e.heldServer("arbiter"); held {
		reasons["votes:"+arbiter.node] = "the QDevice is held by " + arbiter.hold
	}
	return reasons
}

func (r *resident) subject() string { return strings.Replace(r.serviceID(), ":", "", 1) }

// judgeRefusal requires that the lab's state allows each problem of a stopped night, and that the last night's advice has helped.
func (y *year) judgeRefusal(e eve, report string, known excuses) {
	allowed := e.refusals()
	refused := map[string]bool{}
	for line := range strings.Lines(report) {
		if line = strings.TrimSpace(line); known.followsFromFault(line) || known.followsFromBackup(line) {
			continue
		}
		for _, name := range problemsIn(line) {
			refused[guestIdentity.ReplaceAllString(name, "$1")] = true
		}
	}
	reasons := map[string]bool{}
	for name := range refused {
		require.Contains(y.t, allowed, name, "the policy auto does not allow this refusal")
		require.False(y.t, y.refusedLastNight[name], "the admin has followed the advice, and %s refuses a second night", name)
		reasons[allowed[name]] = true
	}
	for reason := range reasons {
		y.count("reasons: " + reason)
	}
	y.refusedLastNight = refused
}

func TestTheWayOfAGuestFollowsFromItsConfig(t *testing.T) {
	const (
		local, shared = "scsi0: thin:vm-100-disk-0\n", "scsi0: san:100/vm-100-disk-0.qcow2\n"
		container     = "rootfs: thin:vm-100-disk-0\n"
		cd            = "ide2: " + setupCD + "\n"
		snapshot      = "\n[old]\n"
	)
	for config, want := range map[string]way{
		local:                                 migratesLive,
		shared + snapshot + shared:            migratesLive,
		shared + "ide2: none,media=cdrom\n":   migratesLive,
		container:                             restarts,
		container + snapshot + container:      shutsDown,
		local + snapshot + local:              shutsDown,
		shared + cd:                           shutsDown,
		shared + snapshot + shared + cd:       shutsDown,
		shared + "usb0: host=1234:0100\n":     shutsDown,
		shared + "hostpci0: 0000:01:00.0\n\n": shutsDown,
	} {
		c, isContainer := guest.ParseConfig(config), strings.HasPrefix(config, container)
		assert.Equal(t, want, wayOf(holdOf(c, 2), isContainer, false), config)
		assert.Equal(t, want == shutsDown, wayOf(holdOf(c, 2), isContainer, true) == isRefused, config)
		assert.Equal(t, shutsDown, wayOf(holdOf(c, 1), isContainer, false), config)
	}
}
