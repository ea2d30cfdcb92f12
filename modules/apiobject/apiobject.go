// Package apiobject has the module for objects of Proxmox VE that have none of their own, and the one that applies SDN.
package apiobject

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// All returns the modules of the package.
func All() []module.Module { return []module.Module{apiObject(), sdnApply()} }

//go:embed api_object.md
var apiObjectDoc string

const name = "api_object"

type args struct {
	Path    string                   `hcl:"path" doc:"The API path of the object." example:"\"/cluster/sdn/zones/lab\""`
	Key     string                   `hcl:"key,optional" doc:"The name of the API parameter for the object's ID, which is the last part of \"path\". If set, pxrun creates the object through the parent path." example:"\"zone\""`
	Values  map[string]parameter     `hcl:"values,optional" doc:"API parameters to set."`
	Create  map[string]parameter     `hcl:"create,optional" doc:"Parameters sent only at creation."`
	Secrets map[string]secret.String `hcl:"secrets,optional" doc:"Secret parameters."`
	Always  []string                 `hcl:"always,optional" doc:"Parameters that the API requires in every update."`
	Remove  []string                 `hcl:"remove,optional" doc:"Parameters to unset."`

	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Guests or other users that may lose a storage or a mapping, as the error message names them." example:"[\"guest 100\"]"`
	object.Presence
	flows.Override
}

// Traits implements traits.Declarer.
func (*args) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Cluster,
		Rank:    7,
		Effects: forecast.CallsAPI,
		AlsoMakes: []traits.Ref{
			{Thing: traits.Bridge, In: "path", Form: "^/cluster/sdn/vnets/([^/]+)$"},
			{Thing: traits.Storage, In: "path", Form: "^/storage/([^/]+)$"},
			{Thing: traits.Pool, In: "path", Form: "^/pools/(.+)$"},
			{Thing: traits.PCIMapping, In: "path", Form: "^/cluster/mapping/pci/(.+)"},
			{Thing: traits.USBMapping, In: "path", Form: "^/cluster/mapping/usb/(.+)"},
			{Thing: traits.DirMapping, In: "path", Form: "^/cluster/mapping/dir/(.+)"},
		},
		Part:          traits.BeforeRestore,
		NeedsAny:      true,
		NotInSnapshot: true,
	}
}

// unsuitable are paths whose objects this module would handle wrongly.
var unsuitable = []struct {
	path *lazy.Regexp
	why  string
}{
	{lazy.Compile(`^/access/(users|groups|roles|acl|domains)(/|$)`),
		"must be managed with the modules that protect the last administrator: user, user_group, role, acl, api_token and realm"},
	{lazy.Compile(`^/cluster/sdn/(zones|vnets)/([^/]{9,}|[^/]*[^/a-zA-Z0-9][^/]*|[0-9][^/]*)(/|$)`),
		"has an invalid name: a zone or VNet name has up to 8 letters and digits, and starts with a letter"},
	{lazy.Compile(`/firewall/(rules|groups/[^/]+)/\d+$`), "is a position in a list, so it can refer to a different rule after each edit"},
	{lazy.Compile(`^/nodes/[^/]+/network(/|$)`), "would only be staged, and the next boot would activate the change without any check"},
	{lazy.Compile(`^/nodes/[^/]+/(qemu|lxc)/\d+$`), "is a guest; to set its options, use the path …/config"},
}

func (a *args) Validate() error {
	if !strings.HasPrefix(a.Path, "/") || path.Clean(a.Path) != a.Path || path.Dir(a.Path) == "/" ||
		strings.HasPrefix(a.Path, "/api2/") || strings.ContainsAny(a.Path, "?#{ ") {
		return schema.At("path", fmt.Errorf("%q is not the path of an object: write the path as you would for pvesh, such as /cluster/sdn/zones/lab", a.Path))
	}
	for _, u := range unsuitable {
		if u.path.MatchString(a.Path) {
			return schema.At("path", fmt.Errorf("%s %s", a.Path, u.why))
		}
	}
	if _, set := a.Values["delete"]; set {
		return schema.At("values", errors.New("delete is not a field of the object: list the fields to unset in the argument remove"))
	}
	for _, field := range a.Remove {
		if _, set := a.Values[field]; set {
			return schema.At("remove", fmt.Errorf("%s is both set and listed for removal", field))
		}
	}
	return nil
}

type outputs struct {
	Values map[string]string `hcl:"values" doc:"The object's fields, without secrets. An array has one element on each line."`
}

func apiObject() module.Module {
	return module.Define(module.Spec{
		Name: name, Summary: "Manage an object by its Proxmox VE API path, if no other module supports it", Doc: apiObjectDoc, Scope: module.PerCluster,
	}, module.Funcs[args, outputs]{
		Plan: func(ctx context.Context, t module.Target, a args) ([]module.Change, error) {
			if onOfflineNode(t, a) {
				return nil, nil
			}
			s, err := open(ctx, t, a)
			if err != nil {
				return nil, err
			}
			module.Note(t, declared+a.Path)
			prefetchPending(ctx, s, a.Path)
			changes, err := reconcile.NewPlanner(kindOf(a)).Plan(ctx, s, a)
			if len(changes) > 0 && a.Ensure != "absent" && strings.HasPrefix(a.Path, "/cluster/backup/") {
				if yes, err := held.Back(ctx, t, "the change of backup job "+a.Path, held.BackupJob("", nil)...); yes || err != nil {
					return nil, err
				}
			}
			if err == nil && len(changes) > 0 && path.Dir(a.Path) == "/storage" {
				err = guardStorageKey(ctx, s, a, &changes[0])
			}
			if err == nil && len(changes) > 0 && flows.APIPath.MatchString(a.Path) {
				err = proveFlows(ctx, t, a, changes[0])
			}
			if err == nil && len(changes) == 0 {
				err = findPending(ctx, s, a.Path)
			}
			if err == nil && len(changes) > 0 {
				err = noteImpact(ctx, s, a, &changes[0])
			}
			return changes, err
		},
		Read: func(ctx context.Context, t module.Target, a args) (outputs, error) {
			if onOfflineNode(t, a) {
				return outputs{}, nil
			}
			s, err := open(ctx, t, a)
			if err != nil {
				return outputs{}, err
			}
			have, err := s.Find(ctx, kindOf(a).Collection, a.Path)
			have = maps.Clone(have)
			maps.DeleteFunc(have, func(field, value string) bool {
				return field == "digest" || !a.Secrets[field].Empty() || secret.ByName(field, value)
			})
			return outputs{Values: have}, err
		},
	})
}

// proveFlows refuses a change of the firewall that closes a flow. This module cannot write rules, so a command or a file
// often does. What those open is known only when the task is planned again, at its turn.
func proveFlows(ctx context.Context, t module.Target, a args, c module.Change) error {
	gate := flows.Gate{Name: c.Summary, Host: c.Host, Allowed: a.AllowClosed}
	err := gate.Read(ctx, t).Check(ctx, t, nil, forecast.CallsAPI, c)
	refusals, refused := errors.AsType[module.Refusals](err)
	if refused && forecast.Of(t).Some(func(p forecast.Change) bool {
		return p.Does(forecast.Opaque) || p.Imperative || p.Brings(forecast.Need{Thing: forecast.Rules})
	}) {
		t.Warn(c.Host, refusals[0].Saw+"; this task will be refused unless an earlier task allows this traffic")
		return nil
	}
	return err
}

// onOfflineNode reports whether the object belongs to a node that the run skips.
func onOfflineNode(t module.Target, a args) bool {
	return slices.ContainsFunc(t.Rules().OfflineNodes(), func(node string) bool { return strings.HasPrefix(a.Path, "/nodes/"+node+"/") })
}

// open goes to the node that a path names: through another, pvesh would pass secrets on as arguments.
func open(ctx context.Context, t module.Target, a args) (*reconcile.Session, error) {
	if rest, ok := strings.CutPrefix(a.Path, "/nodes/"); ok && t.Cluster() != nil {
		if node, _, _ := strings.Cut(rest, "/"); slices.Contains(t.Cluster().Nodes, node) {
			if !t.Selected(node) {
				return nil, &module.Refusal{Gate: a.Path, Saw: node + " is excluded by --limit", Fix: "add the node to --limit"}
			}
			return reconcile.OpenOn(ctx, t, node, a.Path)
		}
	}
	return reconcile.Open(ctx, t, a.Path)
}

// kindOf is the kind of one object.
func kindOf(a args) reconcile.Kind[args] {
	known := []string{"nodes,set", "exitnodes,set", "peers,set"} // Proxmox VE returns these in any order
	if isSyncJob(a.Path) {
		known = append(known, syncJobFields...)
		a.Key = "" // its collection has no POST
	}
	if _, hasPassword := a.Secrets["password"]; hasPassword && path.Dir(a.Path) == "/storage" {
		known = append(known, "username,always") // a CIFS storage takes a password only with its user
	}
	for _, field := range a.Always {
		known = append(known, field+",always")
	}
	return reconcile.Kind[args]{
		Collection: &reconcile.Collection{
			Name: name, Noun: "object", Path: a.Path,
			List: func(ctx context.Context, s *reconcile.Session) (object.Objects, error) { return read(ctx, s, a) },
		},
		Known: known, CreateAtItem: true, Lost: lostWith(a.Path), Claim: claimed, After: recordStep,
		Wants: func(a args, o object.Object) []object.Object {
			o.Key = a.Path
			for field, p := range a.Values {
				if o.Values[field] = strings.Join(p.values, "\n"); p.array {
					o.Arrays = append(o.Arrays, field)
				}
			}
			for field, value := range a.Secrets {
				o.Secrets[field] = []secret.String{value}
			}
			return []object.Object{o}
		},
		Check: func(ctx context.Context, s *reconcile.Session, a args, step reconcile.Step) error {
			if err := checkStep(ctx, s, a, step); err != nil {
				return err
			}
			return reviewCreation(ctx, s, a, step)
		},
		Holds: func(ctx context.Context, s *reconcile.Session, step reconcile.Step, field string, _ []secret.String) (bool, error) {
			return holdsSecret(ctx, s, a, step, field)
		},
		Describe: func(a args, step reconcile.Step, c *module.Change) {
			forecast.Add(c, forecast.Path{API: a.Path})
			c.Impact.Access = []string{"*"} // what the values mean is not known
			if after, _ := c.After.(map[string]any); step.Action == module.Create {
				fields, _ := forecast.Carried[forecast.Fields](*c)
				for field, p := range a.Create {
					fields[field] = strings.Join(p.values, "\n")
					after[field] = fields[field]
				}
			} else if step.Action == module.Delete {
				c.Before = nil // nothing tells which of its fields are secret
			}
		},
		Calls: func(step reconcile.Step, c api.Call) []api.Call {
			if c.Path = a.Path; c.Method != http.MethodPost {
				return []api.Call{c}
			}
			if a.Key != "" {
				c.Path = path.Dir(a.Path)
				c.Params.Set(a.Key, path.Base(a.Path))
			}
			for field, p := range a.Create {
				c.Params[field] = p.values
			}
			return []api.Call{c}
		},
	}
}

// read reads the object. Errors do not tell a missing object from a failure, so only its collection can prove it absent.
func read(ctx context.Context, s *reconcile.Session, a args) (object.Objects, error) {
	var have object.Values
	failure := s.Get(ctx, a.Path, nil, &have)
	if _, refused := errors.AsType[*api.Error](failure); failure != nil && !refused {
		return nil, fmt.Errorf("%w (the path must name one object, not a list)", failure)
	}
	if failure == nil && have != nil {
		return object.Objects{a.Path: have}, nil
	}
	for missing := a.Path; path.Dir(missing) != "/"; missing = path.Dir(missing) {
		var list []object.Values
		if s.Get(ctx, path.Dir(missing), nil, &list) != nil {
			continue // a subnet of a VNet that is missing itself
		}
		key := ""
		if missing == a.Path {
			key = a.Key
		}
		if lists(list, key, path.Base(missing)) {
			break
		}
		if missing == a.Path || a.Ensure == "absent" {
			return nil, nil
		}
		if earlier := s.Planned(&reconcile.Collection{Name: name}, missing); earlier != nil && earlier.Action == module.Create {
			return nil, nil
		}
		break
	}
	return nil, errors.Join(fmt.Errorf("cannot determine whether %s exists (check: pvesh usage %s)", a.Path, path.Dir(a.Path)), failure)
}

// lists reports whether an entry of a list has a name: in its key if that is known, else in any field that may be one.
func lists(list []object.Values, key, name string) bool {
	for _, entry := range list {
		for field, value := range entry {
			if value == name && (field == key || entry[key] == "" && !slices.Contains(noNames, field)) {
				return true
			}
		}
	}
	return false
}

// noNames are fields whose value may equal the name of another object of the list by chance.
var noNames = []string{"type", "comment", "description", "alias", "zone"}

// declared starts the note that an earlier task of the plan declares a path.
const declared = "declared "
