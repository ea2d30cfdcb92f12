package guest

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// apiResources is /cluster/resources: what .rrd tells, with what the configs and the HA manager add (reference §2.4).
func (h *Host) apiResources(_ context.Context, r pvetool.Request) (any, error) {
	a := h.byProgram(r.Proc)
	text, err := a.view.ReadFile("/etc/pve/.rrd")
	if err != nil {
		return nil, err
	}
	rrd := map[string][]string{}
	for line := range strings.SplitSeq(string(text), "\n") {
		if fields := strings.Split(line, ":"); len(fields) > 1 {
			kind, name, _ := strings.Cut(fields[0], "/")
			for _, old := range []string{"pve2-", "pve2.3-", "pve-"} {
				kind = strings.TrimPrefix(kind, old)
			}
			kind, _, _ = strings.Cut(kind, "-")
			if rrd[kind+"/"+name] == nil || strings.HasPrefix(line, "pve-") { // the newer format counts
				rrd[kind+"/"+name] = fields[1:]
			}
		}
	}
	want := r.Options.Values["type"]
	out := []pvetool.Object{}
	ha := a.haStatus()
	if want == "" || want == "vm" {
		out = append(out, a.guestRows(rrd, ha)...)
	}
	if want == "" || want == "node" {
		out = append(out, a.nodeRows(rrd, ha)...)
	}
	h.w.mu.Lock()
	more := h.w.resources
	h.w.mu.Unlock()
	for _, rows := range more {
		for _, one := range rows(h.node) {
			if want == "" || one["type"] == want {
				out = append(out, one)
			}
		}
	}
	return out, nil
}

// haStatus is what the HA manager keeps of nodes and services ("vm:100").
type haStatus struct {
	Nodes    map[string]string `json:"node_status"`
	Services map[string]struct {
		State string `json:"state"`
		Node  string `json:"node"`
	} `json:"service_status"`
}

func (a *actor) haStatus() (status haStatus) {
	if text, err := a.view.ReadFile("/etc/pve/ha/manager_status"); err != nil || json.Unmarshal(text, &status) != nil {
		return haStatus{}
	}
	return status
}

func (a *actor) guestRows(rrd map[string][]string, ha haStatus) []pvetool.Object {
	var out []pvetool.Object
	for _, g := range a.configsOn(a.nodeFolders()) {
		k, id := g.k, g.id
		o := pvetool.Object{"id": k.api + "/" + strconv.Itoa(id), "node": g.node, "type": k.api, "vmid": id, "status": "unknown"}
		if f := rrd["vm/"+strconv.Itoa(id)]; len(f) >= 15 {
			o["uptime"], o["name"], o["status"], o["template"] = number(f[0]), f[1], f[2], number(f[3])
			for i, key := range []string{"maxcpu", "cpu", "maxmem", "mem", "maxdisk", "disk", "netin", "netout", "diskread", "diskwrite"} {
				o[key] = number(f[5+i])
			}
		}
		conf := ParseConfig(g.text)
		for _, key := range []string{"lock", "tags"} {
			if v := conf.Values[key]; v != "" {
				o[key] = v
			}
		}
		if state := ha.Services[k.sid+":"+strconv.Itoa(id)].State; state != "" {
			o["hastate"] = state
		}
		if pool := a.poolOf(id); pool != "" {
			o["pool"] = pool
		}
		out = append(out, o)
	}
	return out
}

func (a *actor) nodeRows(rrd map[string][]string, ha haStatus) []pvetool.Object {
	var out []pvetool.Object
	for _, name := range a.node.Members() {
		o := pvetool.Object{"id": "node/" + name, "node": name, "type": "node", "level": "", "status": "offline"}
		f := rrd["node/"+name]
		if a.node.Online(name) {
			o["status"], o["cgroup-mode"] = "online", 2
			if len(f) < 13 {
				o["status"] = "unknown"
			}
		}
		if len(f) >= 13 && a.node.Online(name) {
			o["uptime"], o["maxcpu"], o["cpu"] = number(f[0]), number(f[4]), number(f[5])
			o["maxmem"], o["mem"], o["maxdisk"], o["disk"] = number(f[7]), number(f[8]), number(f[11]), number(f[12])
		}
		if state := ha.Nodes[name]; state != "" && a.node.Release().Major() >= 9 {
			o["hastate"] = state
		}
		out = append(out, o)
	}
	return out
}

// number is a field of .rrd as JSON shows it.
func number(field string) any {
	if n, err := strconv.ParseInt(field, 10, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(field, 64); err == nil {
		return f
	}
	return 0
}

// poolOf finds a guest's resource pool in user.cfg: "pool:name:comment:100,101:storage:".
func (a *actor) poolOf(id int) string {
	text, err := a.view.ReadFile("/etc/pve/user.cfg")
	if err != nil {
		return ""
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		fields := strings.Split(line, ":")
		if len(fields) < 4 || fields[0] != "pool" {
			continue
		}
		if only(fields[3])[id] {
			return fields[1]
		}
	}
	return ""
}
