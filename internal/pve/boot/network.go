package boot

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/major"
)

//go:embed network.sh
var networkScript string

// network is how the node's interfaces are brought up.
type network struct{ facts }

// uses reports whether the configuration depends on an interface. Proxmox VE lists unused NICs too, as "iface NAME inet manual".
func (n network) uses(name string) bool {
	return slices.ContainsFunc(n.facts["conf"], func(line string) bool {
		if strings.HasPrefix(line, "#") || strings.HasPrefix(line, "iface") && strings.HasSuffix(line, "manual") {
			return false
		}
		return slices.ContainsFunc(strings.Fields(line), func(word string) bool {
			return word == name || strings.HasPrefix(word, name+".") || strings.HasPrefix(word, name+":")
		})
	})
}

func (n network) findings() (f findings) {
	switch unit := cmp.Or(n.last("unit"), "not-found"); {
	case unit == "enabled":
	case n.has("manager"):
		f.add(major.Decision, "network:manager", "networking.service is "+unit+", and pxrun cannot check the configuration of "+n.last("manager"),
			"check that the network comes up after a reboot")
		return f
	case unit == "disabled":
		f.repair("network:service", "networking.service is disabled, so no interface would come up", major.Repair{
			Summary: "enable networking.service", Script: "systemctl enable networking.service", Revert: "systemctl disable networking.service",
		})
	default:
		f.add(major.Decision, "network:service", "networking.service is "+unit+", so no interface would come up", "install ifupdown2, then unmask and enable the unit")
	}
	if n.has("broken") {
		f.add(major.Decision, "network:ifquery", "ifquery -a fails: "+n.last("broken"), "correct /etc/network/interfaces, or reinstall ifupdown2")
	}
	if n.has("pending") {
		f.add(major.Decision, "network:pending", "the reboot would activate the untested /etc/network/interfaces.new",
			"apply or revert the pending changes under System > Network (diff /etc/network/interfaces /etc/network/interfaces.new)")
	}
	if n.has("firewall") {
		f.add(major.Decision, "firewall:pending", "the reboot would activate the untested /etc/pve/local/host.fw.new",
			"compare the file with host.fw, then rename it to host.fw or remove it")
	}
	// ifquery -c also fails on options that it cannot read back, so a difference alone is no reason to stop.
	switch differs := slices.Concat(n.disturbedInterfaces(), n.lostAddresses()); {
	case len(differs) > 0 && slices.Contains(n.facts["edited"], "network") && !n.has("broken"):
		f.add(major.Decision, "network:unapplied",
			"the network configuration was edited since the last boot and differs from the running state of "+list(differs),
			"compare the configuration and the running state with ifquery -c -a; then undo or apply the edit. "+
				"Before you apply it with ifreload -a, make sure that you have console access")
	case n.has("differs"):
		f.add(major.Note, "network:differs", "the running state of "+list(n.facts["differs"])+" differs from the configuration that the reboot applies",
			"compare the configuration and the running state with ifquery -c -a")
	}
	return append(f, n.madeByHand()...)
}

// disturbedInterfaces are those that fail ifquery's check, and through which the next boot may change something in use.
func (n network) disturbedInterfaces() []string {
	links, err := interfaces.ParseLinks([]byte(strings.Join(n.facts["links"], "\n")))
	if err != nil {
		return n.facts["differs"]
	}
	file, err := interfaces.Parse(strings.Join(n.facts["conf"], "\n"))
	if err != nil {
		return n.facts["differs"]
	}
	config := interfaces.Read(file)
	return lists.Filter(n.facts["differs"], func(name string) bool {
		return config.BootDisturbs(links, interfaces.Mismatch{
			Name:    name,
			Option:  slices.Contains(n.facts["option"], name),
			Applied: slices.Contains(n.facts["applied"], name),
		})
	})
}

// lostAddresses are those by which the node is known, and which nothing sets at the next boot.
func (n network) lostAddresses() (lost []string) {
	conf := n.facts["conf"]
	for _, line := range n.facts["loses"] {
		address, device, _ := strings.Cut(line, " ")
		setsAddress := func(line string) bool { return strings.HasPrefix(line+"/", "address "+address+"/") }
		// ifquery -a lists neither of these interfaces.
		byHotplug := slices.Contains(conf, "allow-hotplug "+device) && slices.ContainsFunc(conf, setsAddress)
		byService := ofAService.MatchString(device) && !slices.Contains(conf, "auto "+device)
		if !byHotplug && !byService {
			lost = append(lost, address)
		}
	}
	return lost
}
