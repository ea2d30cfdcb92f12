package storage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// poolFeatures are a few of OpenZFS, each with the version that brought it.
var poolFeatures = []struct{ name, since string }{
	{"async_destroy", "0.6"}, {"block_cloning", "2.2"}, {"raidz_expansion", "2.3"}, {"physical_rewrite", "2.4"},
}

// firstFeatures is the version whose features a pool has until it is upgraded.
const firstFeatures = "2.2"

// zpoolFeatures is zpool upgrade, and zpool get for the features of all pools.
func (n *Node) zpoolFeatures(p *machine.Proc) int {
	tools, _ := p.Machine.Installed("zfsutils-linux")
	args, pools := strings.Join(p.Args(), " "), n.poolNames()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	pool := strings.TrimPrefix(args, "upgrade ")
	switch {
	case args == "upgrade -v":
		p.Println("FEAT DESCRIPTION")
		for _, feature := range featuresOf(tools.Version) {
			p.Println(feature)
		}
	case args == "get -H -o name,property,value all":
		for _, name := range pools {
			enabled := featuresOf(cmp.Or(n.upgraded[name], firstFeatures))
			for _, feature := range featuresOf(tools.Version) {
				state := "disabled"
				if slices.Contains(enabled, feature) {
					state = "enabled"
				}
				p.Printf("%s\tfeature@%s\t%s\n", name, feature, state)
			}
		}
	case args == "get -H -o value feature@encryption":
		for _, name := range pools {
			p.Println(map[bool]string{true: "active", false: "enabled"}[n.zfsSets.hasEncryption(name)])
		}
	case pool == "-a" || slices.Contains(pools, pool):
		if n.upgraded == nil {
			n.upgraded = map[string]string{}
		}
		for _, name := range pools {
			if pool == "-a" || pool == name {
				n.upgraded[name] = tools.Version
			}
		}
	default:
		return p.Fail(2, "%s is not simulated", args)
	}
	return 0
}

func featuresOf(version string) (names []string) {
	for _, f := range poolFeatures {
		if machine.CompareVersions(version, f.since) >= 0 {
			names = append(names, f.name)
		}
	}
	return names
}
