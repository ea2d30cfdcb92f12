package packages

import (
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// Demand is what an installation asks of a node. The zero value can be installed beside the guests.
type Demand struct {
	// Reboot says why a reboot will be due afterwards, and MayReboot why one may be.
	Reboot, MayReboot []string
	// Drain says why guests must leave even without a reboot.
	Drain []string
	// Fencing are the reasons in Drain that endanger guests only because HA may reset the node.
	Fencing []string
	// Foreign are the packages of unknown origin.
	Foreign []string
	// Ceph says that its daemons need a restart.
	Ceph bool
	// Unsure says that the packages are not all known yet.
	Unsure bool
	// Ends and MayEnd are codes of the node's present reasons for a reboot, which the installation itself removes.
	Ends, MayEnd []string
}

// DrainWithoutFencing are the reasons for a drain that also hold on a node whose watchdog is not armed.
func (d Demand) DrainWithoutFencing() []string { return lists.Without(d.Drain, d.Fencing...) }

// Exposure is what an installation can disturb on a node.
type Exposure struct {
	// Loaded maps those of staleDaemons that run to the packages whose libraries they have mapped.
	Loaded map[string][]string
	// HA says that the cluster has HA resources, or that this is not known.
	HA bool
	// nftables says that the node has chosen proxmox-firewall, or that this is not known.
	nftables bool
	// rbd says that the cluster has an RBD storage, or that this is not known.
	rbd bool
}

// standalone reports whether pmxcfs was seen to run without corosync and HA, as it does on a node in no cluster.
func (e Exposure) standalone() bool {
	_, pmxcfs := e.Loaded["pmxcfs"]
	_, corosync := e.Loaded["corosync"]
	return pmxcfs && !corosync && !e.HA
}

//go:embed exposure.sh
var exposureScript string

var exposureRead = frame.Read{
	Name: "exposure", Seconds: 10,
	Command: "sh -c " + shellescape.Quote(frame.Present+"\n"+exposureScript) + " sh " + strings.Join(staleDaemons, " "),
}

func parseExposure(a frame.Answer) Exposure {
	e := Exposure{Loaded: map[string][]string{}, HA: true, nftables: a.RC != 0, rbd: a.RC != 0}
	text := string(a.Text)
	if a.RC != 0 {
		text = strings.Join(staleDaemons, "\n")
	}
	for line := range strings.Lines(text) {
		daemon, files, _ := strings.Cut(strings.TrimSpace(line), " ")
		if daemon == "no-ha" {
			e.HA = false
		}
		if daemon == "rbd" {
			e.rbd = true
		}
		if daemon == "nftables" {
			e.nftables = true
		}
		if !slices.Contains(staleDaemons, daemon) {
			continue
		}
		e.Loaded[daemon] = append(e.Loaded[daemon], lists.Map(strings.Fields(files), func(file string) string {
			name, _, _ := strings.Cut(strings.TrimSuffix(file[strings.LastIndexByte(file, '/')+1:], ".list"), ":")
			return name
		})...)
	}
	return e
}

// Demand looks an installation up in the table. Origins are left to PossiblyThirdParty and Foreign.
func (s State) Demand(sim Simulation) (d Demand) {
	if _, kernel := s.bootedAfter(sim); kernel != "" && !s.Boot.PinBlocksNewKernels() {
		d.Reboot = append(d.Reboot, "kernel "+kernel)
	}
	for _, c := range sim.Installs {
		switch r := ruleOf(c); r.need {
		case needsDrain:
			d.Drain = lists.AppendNew(d.Drain, r.why)
		case needsDrainInCluster:
			if !s.Exposure.standalone() {
				d.Drain, d.Fencing = lists.AppendNew(d.Drain, r.why), lists.AppendNew(d.Fencing, r.why)
			}
		case needsDrainWithHA:
			if s.Exposure.HA {
				d.Drain, d.Fencing = lists.AppendNew(d.Drain, r.why), lists.AppendNew(d.Fencing, r.why)
			}
		case needsDrainWithNftables:
			if s.Exposure.nftables {
				d.Drain = lists.AppendNew(d.Drain, r.why)
			}
		case needsReboot:
			d.Reboot = lists.AppendNew(d.Reboot, r.why)
		case needsRebootIfNewest:
			ordered := strings.HasPrefix(c.Name, "proxmox-kernel-") // by bootedAfter
			if c.From == "" && !ordered && !s.Boot.PinBlocksNewKernels() {
				d.MayReboot = append(d.MayReboot, c.Name)
			}
		case needsCephRestart:
			d.Ceph = true
		case needsNothing:
		}
	}
	for _, c := range sim.Removes {
		if !c.is(withoutServices) {
			d.Drain = append(d.Drain, c.Name+" is removed")
		}
	}
	s.addLibraries(&d, sim)
	return d
}

// addLibraries foresees the reason "libraries" of Boot.Reasons.
func (s State) addLibraries(d *Demand, sim Simulation) {
	for _, daemon := range staleDaemons {
		loaded, runs := s.Exposure.Loaded[daemon]
		_, restarts := sim.Find(packageOfDaemon[daemon])
		if restarts {
			d.MayEnd = lists.AppendNew(d.MayEnd, "libraries")
		}
		for _, c := range slices.Concat(sim.Installs, sim.Removes) {
			mapped := slices.Contains(loaded, c.Name) || slices.Contains(ruleOf(c).loadedBy, daemon)
			switch {
			case !runs || !mapped || c.From == "":
			case restarts: // dpkg's order decides
				d.MayReboot = lists.AppendNew(d.MayReboot, c.Name)
			default:
				d.Reboot = lists.AppendNew(d.Reboot, c.Name)
			}
		}
	}
}

// PossiblyThirdParty are the packages whose origin only apt-cache policy can tell. What apt offers on a node without third-party
// repositories is Debian's or Proxmox's.
func (s State) PossiblyThirdParty(sim Simulation) []Change {
	thirdParty := slices.ContainsFunc(s.Files.Identify(s.Indexes), func(source pve.Source) bool {
		return source.Enabled && source.Product() == ""
	})
	return lists.Filter(sim.Installs, func(c Change) bool {
		_, offered := s.Offer.Find(c.Name)
		return thirdParty || !offered
	})
}

// Foreign names the packages that are not known to come from Debian or Proxmox, by the output of apt-cache policy.
// A version that no repository lists any more is judged by the other versions of its package.
func (s State) Foreign(changes []Change, policy string) (names []string) {
	sources := s.Files.Identify(s.Indexes)
	known := map[string]map[string]bool{} // by package and version
	var name, version string
	for line := range strings.Lines(policy) {
		f := strings.Fields(strings.TrimPrefix(line, " ***"))
		switch {
		case len(f) == 1 && !strings.HasPrefix(line, " "):
			name, _, _ = strings.Cut(f[0], ":")
			known[name] = map[string]bool{}
		case len(f) == 2:
			version = f[0]
		case len(f) > 2 && f[len(f)-1] == "Packages" && known[name] != nil:
			ours := slices.ContainsFunc(sources, func(x pve.Source) bool { return x.At(f[1]) && x.Product() != "" })
			known[name][version] = known[name][version] || ours
		}
	}
	for _, c := range changes {
		ours, listed := known[c.Name][c.To]
		if !listed {
			ours = len(known[c.Name]) > 0
			for _, other := range known[c.Name] {
				ours = ours && other
			}
		}
		if !ours {
			names = append(names, c.Name)
		}
	}
	return names
}
