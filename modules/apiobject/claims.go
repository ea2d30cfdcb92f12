package apiobject

import (
	"cmp"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// otherIDs are the paths of objects that their own modules claim under another ID.
var otherIDs = []struct {
	path *lazy.Regexp
	id   string
}{
	{lazy.Compile(`^/nodes/[^/]+/(?:qemu|lxc)/(\d+)/config$`), "/guests/"},
	{lazy.Compile(`^/nodes/([^/]+)/(?:config|time|dns)$`), "/node_options/"},
	{lazy.Compile(`^/nodes/[^/]+/ceph/pool/([^/]+)$`), "/ceph/pool/"},
	{lazy.Compile(`^/cluster/notifications/endpoints/[^/]+/([^/]+)$`), "/cluster/notifications/targets/"},
}

var firewallPath = lazy.Compile(`^/(?:cluster|nodes/([^/]+)(?:/(?:qemu|lxc)/(\d+))?)/firewall/`)

// claimed is the object of a path as the module of its kind knows it.
func claimed(t module.Target, o claim.Object, want object.Object) claim.Object {
	o.ID, o.Same = want.Key, reconcile.Alike
	for _, other := range otherIDs {
		if m := other.path.FindStringSubmatch(want.Key); m != nil {
			o.ID = other.id + m[1]
		}
	}
	if sid, ok := strings.CutPrefix(want.Key, "/cluster/ha/resources/"); ok && !want.Absent {
		members.ClaimPower(t, sid, want.Values["state"])
	}
	if m := firewallPath.FindStringSubmatch(want.Key); m != nil {
		scope := module.Claim(t, "/firewall/"+cmp.Or(m[2], m[1]), o.Name)
		scope.Hidden = true
		scope.Part("rules and options", path.Base(want.Key), "", func(by claim.Claim) bool {
			return by.Part == "" && mentions(by.Value, want) == want.Absent
		})
	}
	return o
}

// mentions reports whether the file of a firewall has an object's name and values, or the options that it sets.
func mentions(file string, want object.Object) bool {
	file = strings.ToLower(file)
	if !strings.HasSuffix(want.Key, "/firewall/options") {
		return strings.Contains(file, strings.ToLower(path.Base(want.Key))) &&
			(want.Absent || strings.Contains(file, strings.ToLower(want.Values["cidr"])))
	}
	for option, value := range want.Values {
		_, rest, _ := strings.Cut(file, "\n"+option+": ")
		if have, _, _ := strings.Cut(rest, "\n"); !reconcile.Alike(option, have, strings.ToLower(value)) {
			return false
		}
	}
	return true
}
