package kinds_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// proxmoxView is what Proxmox VE says of a cluster: the fields of each thing.
type proxmoxView map[string]map[string]any

// viewedLists are lists of the API, with the name of each entry.
var viewedLists = map[string]string{
	"/storage":                                  "storage {storage}",
	"/access/users":                             "user {userid}",
	"/access/groups":                            "group {groupid}",
	"/access/roles":                             "role {roleid}",
	"/access/domains":                           "realm {realm}",
	"/access/acl":                               "permission {roleid} of {ugid} on {path}",
	"/access/users/ann@pve/token":               "token ann@pve!{tokenid}",
	"/access/users/root@pam/token":              "token root@pam!{tokenid}",
	"/pools":                                    "pool {poolid}",
	"/cluster/backup":                           "job {id}",
	"/cluster/replication":                      "replication {id}",
	"/cluster/ha/resources":                     "HA resource {sid}",
	"/cluster/ha/rules":                         "HA rule {rule}",
	"/cluster/config/nodes":                     "member {name}",
	"/cluster/mapping/usb":                      "USB mapping {id}",
	"/cluster/metrics/server":                   "metric server {id}",
	"/cluster/notifications/matchers":           "notification {name}",
	"/cluster/notifications/endpoints/sendmail": "notification {name}",
	"/cluster/sdn/zones":                        "SDN zone {zone}",
}

var (
	placeholder = regexp.MustCompile(`\{\w+\}`)
	kindOfSID   = regexp.MustCompile(`^(vm|ct):`)
	// renewed is in the list for every guest.
	renewed = regexp.MustCompile(`-disk-\d+`)
	// meaningless are fields that are no setting, or have their default.
	meaningless = regexp.MustCompile(`^((digest|next-run|vmgenid|parent|order)=|` +
		`(enabled=1|max_restart=1|max_relocate=1|failback=1|state=started|(strict|krbd)=0|[\w-]+=)$)`)
)

func get[T any](s *site, node, path string) (answer T) {
	s.t.Helper()
	text := s.shellOn(node, "pvesh get "+path+" --output-format json")
	require.NoError(s.t, json.Unmarshal([]byte(text), &answer), path)
	return answer
}

type entry = map[string]any

func (c *clicker) view() proxmoxView {
	c.shell("sleep 60") // for the HA manager and pvestatd
	v := proxmoxView{"datacenter": get[entry](c.site, "pve1", "/cluster/options")}
	for path, name := range viewedLists {
		for _, e := range get[[]entry](c.site, "pve1", path) {
			v[placeholder.ReplaceAllStringFunc(name, func(key string) string {
				return kindOfSID.ReplaceAllString(fmt.Sprint(e[strings.Trim(key, "{}")]), "")
			})] = e
		}
	}
	for line := range strings.Lines(c.shell("cat /etc/pve/priv/token.cfg 2>/dev/null || true")) {
		id, value, _ := strings.Cut(line, " ")
		v["token "+id]["its secret"] = value
	}
	for line := range strings.Lines(c.shell("cat /etc/pve/priv/shadow.cfg 2>/dev/null || true")) {
		name, hash, _ := strings.Cut(line, ":")
		v["user "+name+"@pve"]["its password"] = hash
	}
	v["firewall of the cluster"] = entry{"rules": c.shell("grep . /etc/pve/firewall/cluster.fw 2>/dev/null || true")}
	for _, node := range c.nodes {
		c.viewNode(v, node)
	}
	for _, g := range get[[]entry](c.site, "pve1", "/cluster/resources --type vm") {
		node := fmt.Sprint(g["node"])
		at := fmt.Sprintf("/nodes/%s/%s", node, g["id"])
		e := get[entry](c.site, node, at+"/config")
		unused := func(key string, _ any) bool { return strings.HasPrefix(key, "unused") }
		maps.DeleteFunc(e, unused) // they are among the old disks
		for _, volume := range get[[]entry](c.site, node, "/nodes/"+node+"/storage/nas/content") {
			if volume["vmid"] == g["vmid"] && !strings.Contains(fmt.Sprint(e), fmt.Sprint(volume["volid"])) {
				e["old disks"] = true
			}
		}
		e["node"], e["status"], e["pool"] = node, g["status"], g["pool"]
		e["firewall"] = c.shell(fmt.Sprintf("grep . /etc/pve/firewall/%v.fw 2>/dev/null || true", g["vmid"]))
		for _, snapshot := range get[[]entry](c.site, node, at+"/snapshot") {
			e[fmt.Sprint("snapshot ", snapshot["name"])] = true
		}
		v[fmt.Sprint(map[any]string{"qemu": "vm ", "lxc": "ct "}[g["type"]], g["vmid"])] = e
	}
	if slices.Contains(c.storages, "vm") {
		for _, p := range get[[]entry](c.site, "pve1", "/nodes/pve1/ceph/pool") {
			v[fmt.Sprint("Ceph pool ", p["pool_name"])] = entry{
				"size": p["size"], "min_size": p["min_size"], "crush_rule": p["crush_rule_name"],
				"pg_autoscale_mode": p["pg_autoscale_mode"],
			}
		}
	}
	return v
}

func (c *clicker) viewNode(v proxmoxView, node string) {
	at := "/nodes/" + node
	e := get[entry](c.site, node, at+"/config")
	e["timezone"] = get[entry](c.site, node, at+"/time")["timezone"]
	e["addresses"] = c.shellOn(node, `ip -o -4 addr show | awk '{ print $2, $4 }' | sort`)
	e["storages"] = c.shellOn(node, `pvesm status | awk '{ print $1, $3 }' | sort`)
	e["ceph"] = c.shellOn(node, `for d in mon mgr mds osd; do ls /var/lib/ceph/$d 2>/dev/null | wc -l; done`)
	v["node "+node] = e
	volumes := entry{}
	for _, volume := range get[[]entry](c.site, node, at+"/storage/local/content") {
		volumes[path.Base(fmt.Sprint(volume["volid"]))] = true
	}
	v["storage local on "+node] = volumes
}

// differences are by "THING" or "THING: FIELD", with both values.
func (v proxmoxView) differences(after proxmoxView) map[string]string {
	found := map[string]string{}
	for _, view := range []proxmoxView{v, after} {
		for thing, fields := range view {
			if v[thing] == nil || after[thing] == nil {
				found[thing] = fmt.Sprintf("%v, then %v", v[thing], after[thing])
				continue
			}
			for field := range fields {
				if was, is := meaning(v[thing], field), meaning(after[thing], field); was != is {
					found[thing+": "+field] = fmt.Sprintf("%q, then %q", was, is)
				}
			}
		}
	}
	return found
}

func meaning(e entry, field string) string {
	text := renewed.ReplaceAllString(fmt.Sprint(e[field]), "")
	if e[field] == nil || meaningless.MatchString(field+"="+text) {
		return ""
	}
	return strings.Join(slices.Sorted(strings.SplitSeq(strings.Trim(text, "[]"), ",")), ",")
}
