package checklist

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/releases"
)

func (r *run) ceph(ctx context.Context) {
	if !r.exists("/etc/pve/ceph.conf") || !r.installed("ceph-mon") {
		r.log(skip, "no hyper-converged ceph setup detected!")
		return
	}
	var (
		status struct {
			Health struct {
				Status string
				Checks map[string]any
			}
		}
		osds struct{ Flags string }
	)
	answers := r.askCeph(ctx, &status, "status") && r.askCeph(ctx, &osds, "osd", "dump")
	noout := strings.Contains(osds.Flags, "noout")
	switch h := status.Health; {
	case !answers:
		r.log(fail, "failed to get 'noout' flag status - got timeout")
		r.log(fail, "unable to determine Ceph status!")
	case h.Status == "HEALTH_OK", h.Status == "HEALTH_WARN" && noout && len(h.Checks) == 1:
		r.log(pass, "Ceph health reported as '%s'.", h.Status)
	default:
		r.log(warn, "Ceph health reported as '%s'.", h.Status)
	}
	r.cephRelease()
	finished := r.cephDaemons(ctx) && r.upgraded
	r.logIf(noout && finished, warn, "'noout' flag set, Ceph cluster upgrade seems finished.")
	r.logIf(!noout && !finished, warn, "'noout' flag not set")
	global := cephGlobals(r.read("/etc/pve/ceph.conf"))
	r.logIf(global["mon_host"] == "", warn, "No 'mon_host' entry found in ceph config.")
	r.logIf(global["ms_bind_ipv6"] == "true" && global["ms_bind_ipv4"] != "false", warn, "'ms_bind_ipv6' is enabled but 'ms_bind_ipv4' is not disabled.")
	r.logIf(global["keyring"] != "", warn, "[global] config section contains 'keyring' option")
}

// askCeph uses the cluster's configuration, as PVE::RADOS does. A node without Ceph daemons has no link to it in /etc/ceph.
func (r *run) askCeph(ctx context.Context, into any, words ...string) bool {
	out, code := pvetool.Output(ctx, r.p, append([]string{"timeout", "5", "ceph", "--conf", "/etc/pve/ceph.conf", "--format", "json"}, words...)...)
	return code == 0 && json.Unmarshal([]byte(out), into) == nil
}

func (r *run) cephRelease() {
	p, _ := r.m.Installed("ceph-mon")
	number, _, _ := strings.Cut(p.Version, ".")
	name := "unknown"
	if known := releases.CephOf(p.Version).Name; known != "" {
		name = strings.ToUpper(known[:1]) + known[1:]
	}
	switch {
	case r.hasVersion(p.Name, "20"):
		r.log(warn, "found newer Ceph release %s %s", number, name)
	case r.hasVersion(p.Name, "19"):
		r.log(pass, "found expected Ceph %s %s release.", number, name)
	default:
		r.log(fail, "Hyper-converged Ceph %s %s is to old for upgrade!", number, name)
	}
}

// cephDaemons reports whether all daemons run the same build.
func (r *run) cephDaemons(ctx context.Context) bool {
	var builds map[string]map[string]int
	if !r.askCeph(ctx, &builds, "versions") {
		r.log(fail, "unable to determine Ceph daemon versions!")
		return false
	}
	mixed := func(kind string) bool {
		versions := map[string]bool{}
		for build := range builds[kind] {
			version, _, _ := strings.Cut(build, " (")
			versions[version] = true
		}
		return len(versions) > 1
	}
	for _, kind := range [][2]string{{"mon", "monitor"}, {"mgr", "manager"}, {"mds", "MDS"}, {"osd", "OSD"}} {
		r.logIf(mixed(kind[0]), warn, "multiple running versions detected for daemon type %s!", kind[1])
	}
	r.logIf(mixed("overall"), warn, "overall version mismatch detected")
	return len(builds["overall"]) == 1
}

var keySeparator = regexp.MustCompile(`[ -]+`)

// cephGlobals reads the section [global] of a Ceph configuration.
func cephGlobals(text string) map[string]string {
	values, global := map[string]string{}, false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			global = line == "[global]"
		} else if key, value, ok := strings.Cut(line, "="); ok && global {
			values[keySeparator.ReplaceAllString(strings.TrimSpace(key), "_")] = strings.TrimSpace(value)
		}
	}
	return values
}
