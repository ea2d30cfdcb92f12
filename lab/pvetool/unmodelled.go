package pvetool

import (
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"strings"
	"sync"
)

// realPaths match the parts of the API of which the lab has little or nothing.
var realPaths = regexp.MustCompile(`^/(cluster/(acme|backup-info|bulk-action|ceph/(flags|metadata)|firewall/(aliases|groups|ipset|rules|macros|refs)|` +
	`jobs/(realm-sync|schedule-analyze)|log|mapping/(dir|pci|usb)|metrics/export|qemu|tasks|` +
	`sdn/(dns|fabrics|ipams|lock|prefix-lists|rollback|route-maps|vnets/[^/]+/(firewall|ips)))|access/(openid|password|tfa|domains/[^/]+/sync)|` +
	`nodes/[^/]+/(aplinfo|apt|capabilities|ceph|certificates|disks|firewall|hardware|hosts|journal|netstat|network|report|scan|sdn|` +
	`services|subscription|syslog|vzdump|(qemu|lxc)/\d+/(agent|cloudinit|firewall|interfaces|rrddata|sendkey)))(/|$)`)

// Declared is an object of the API that somebody is going to read and write.
type Declared struct {
	Path string `json:"path"`
	// Fields are its parameters.
	Fields []string `json:"fields,omitempty"`
	// Key is the parameter that has the last part of the path, if the object is created on its collection.
	Key string `json:"key,omitempty"`
}

// Keeper keeps the objects of paths that the lab lacks, and checks nothing. The zero value is ready.
type Keeper struct {
	mu       sync.Mutex
	declared map[string]Declared
	objects  map[string]Object
}

// Keep gives an API the routes of an object, if real nodes have them and it has not.
func (k *Keeper) Keep(a *API, d Declared) {
	if route, _, found := a.find("get", d.Path); found && !route.kept || !realPaths.MatchString(d.Path) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.declared == nil {
		k.declared, k.objects = map[string]Declared{}, map[string]Object{}
	}
	k.declared[d.Path] = d
	dir := path.Dir(d.Path)
	for _, r := range []Route{
		{Verb: "get", Path: d.Path}, {Verb: "set", Path: d.Path}, {Verb: "delete", Path: d.Path}, {Verb: "create", Path: d.Path},
		{Verb: "get", Path: dir}, {Verb: "create", Path: dir},
	} {
		old, _, found := a.find(r.Verb, r.Path)
		if found && !old.kept {
			continue
		}
		r.kept, r.Options = true, map[string]Option{"delete": {}, d.Key: {}}
		maps.Copy(r.Options, old.Options)
		for _, name := range d.Fields {
			r.Options[name] = Option{Array: true}
		}
		r.Do = func(_ context.Context, call Request) (any, error) { return k.answer(r, call) }
		a.Handle(r)
	}
}

func (k *Keeper) answer(r Route, call Request) (any, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	at, list := r.Path, []Object{}
	for name, d := range k.declared {
		if path.Dir(name) == r.Path && k.objects[name] != nil {
			list = append(list, maps.Clone(k.objects[name]))
		}
		if path.Dir(name) == r.Path && r.Verb == "create" && call.Options.Values[d.Key] == path.Base(name) {
			at = name
		}
	}
	_, isObject := k.declared[at]
	if isObject {
		call.Proc.Machine.NotTried("the API path " + at)
	}
	switch {
	case r.Verb == "get" && k.objects[at] != nil:
		return maps.Clone(k.objects[at]), nil
	case r.Verb == "get" && isObject:
		return nil, fmt.Errorf("'%s' does not exist", path.Base(at))
	case r.Verb == "get":
		return list, nil
	case r.Verb == "delete":
		delete(k.objects, at)
		return nil, nil
	case k.objects[at] == nil:
		k.objects[at] = Object{}
	}
	for name := range call.Options.Values {
		k.objects[at][name] = strings.Join(call.Options.List(name), "\n")
	}
	for name := range strings.SplitSeq(call.Options.Values["delete"]+",delete,output-format", ",") {
		delete(k.objects[at], name)
	}
	return nil, nil
}
