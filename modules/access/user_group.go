package access

import (
	_ "embed"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed user_group.md
var userGroupDoc string

type userGroupArgs struct {
	ID      string  `hcl:"id,optional" pve:"groupid,key" doc:"The group's name. Defaults to the task's name."`
	Comment *string `hcl:"comment,optional" pve:"comment" doc:"A description."`
	Guard
	object.Presence
}

// Traits implements traits.Declarer.
func (*userGroupArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          2,
		Makes:         traits.Ref{Thing: "group", In: "label|id"},
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "access"},
		NotInSnapshot: true,
	}
}

func (a *userGroupArgs) Validate() error {
	return errors.Join(schema.At("id", checkName(a.ID)), checkText("comment", a.Comment))
}

func (a *userGroupArgs) ValidateTask(name string) error { return checkTaskName(a.ID, name, checkName) }

func userGroup() module.Module {
	spec := module.Spec{Summary: "Declare a group of Proxmox VE users", Doc: userGroupDoc}
	return reconcile.Define(spec, reconcile.Kind[userGroupArgs]{
		Collection: groups, ReadOnly: []string{"users"}, EmptyClears: true,
		Lost:   "its memberships and ACL entries",
		Review: keepAdministrators[userGroupArgs],
	})
}
