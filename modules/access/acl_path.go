package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

var validPath = lazy.Compile(strings.ReplaceAll(`^/(|access|(access/groups|access/realm|nodes|storage)(/@)?|`+
	`vms(/[1-9][0-9]{2,})?|pool(/@){0,3}|mapping(/@){0,2}|sdn|sdn/zones((/@){0,2}|/@/@/[1-9][0-9]{0,3})|`+
	`sdn/controllers(/[\w-]+)?|sdn/(dns|fabrics|ipams|prefix-lists|route-maps)(/[[:alnum:]]+)?)$`, "@", `[\w.-]+`))

// checkPath refuses a path that Proxmox VE does not know, or whose object is missing.
func checkPath(ctx context.Context, s *reconcile.Session, a aclArgs, path string) error {
	if !validPath.MatchString(path) {
		return s.Refuse(fmt.Sprintf("%q is not a valid ACL path", a.Path),
			"/, or a path such as /vms/100, /pool/NAME, /storage/NAME, /nodes/NAME, /sdn/zones/NAME or /access", "correct the \"path\" argument")
	}
	if slices.ContainsFunc(a.AllowMissing, func(allowed string) bool { return normalPath(allowed) == path }) {
		return nil
	}
	return overridable(needsObject(ctx, s, path), permit.List("allow_missing", path))
}

func needsObject(ctx context.Context, s *reconcile.Session, path string) error {
	for prefix, c := range map[string]*reconcile.Collection{
		"/pool/": pools, "/storage/": storages, "/access/groups/": groups, "/access/realm/": realms,
	} {
		if name, ok := strings.CutPrefix(path, prefix); ok {
			return s.Needs(ctx, c, name)
		}
	}
	if id, ok := strings.CutPrefix(path, "/vms/"); ok {
		return needsGuest(ctx, s, id)
	}
	name, ok := strings.CutPrefix(path, "/nodes/")
	if !ok {
		return nil
	}
	view, err := members.Recent(ctx, s.Target, "ACL on "+path)
	if err != nil || slices.Contains(view.Nodes, name) {
		return err
	}
	return s.Refuse("there is no node "+name, "one of "+strings.Join(view.Nodes, ", "), "correct the path argument")
}
