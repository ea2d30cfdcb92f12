package access

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

//go:embed role.md
var roleDoc string

type roleArgs struct {
	ID         string   `hcl:"id,optional" pve:"roleid,key" doc:"The role's name. Defaults to the task's name."`
	Privileges []string `hcl:"privileges,optional" pve:"privs,set" doc:"The complete list of the role's privileges." example:"[\"VM.Audit\"]"`
	Guard
	object.Presence
}

// Traits implements traits.Declarer.
func (*roleArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          3,
		Makes:         traits.Ref{Thing: "role", In: "label|id"},
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "access"},
		NotInSnapshot: true,
	}
}

func (a *roleArgs) Validate() error {
	return errors.Join(schema.At("id", checkName(a.ID)), checkEach("privileges", a.Privileges, checkName))
}

func (a *roleArgs) ValidateTask(name string) error { return checkTaskName(a.ID, name, checkName) }

func role() module.Module {
	return reconcile.Define(module.Spec{Summary: "Declare a role and its privileges", Doc: roleDoc}, reconcile.Kind[roleArgs]{
		Collection: roles, ReadOnly: []string{"special"}, EmptyClears: true,
		Lost:      "the ACL entries that grant it",
		Protected: func(_ string, have object.Values) bool { return have["special"] == "1" },
		Check:     checkRole,
		Review:    keepAdministrators[roleArgs],
		Import:    alsoUnset(object.Arg{Name: "privileges", Value: cty.EmptyTupleVal}),
	})
}

func checkRole(ctx context.Context, s *reconcile.Session, a roleArgs, step reconcile.Step) error {
	switch {
	case step.Action == "" || step.Action == module.Delete:
		return nil
	case step.Have["special"] == "1":
		return s.Refuse("the role is built in and cannot be changed", "a custom role", "give the role another name")
	case step.Have == nil && strings.HasPrefix(strings.ToUpper(step.Want.Key), "PVE"):
		return s.Refuse("names that start with PVE (in upper or lower case) are reserved", "another name", "rename the role")
	}
	all, err := s.List(ctx, roles)
	if err != nil {
		return err
	}
	known := elements(all["Administrator"]["privs"])
	for _, privilege := range a.Privileges {
		if !slices.Contains(known, privilege) {
			refusal := s.Refuse(fmt.Sprintf("%s does not support the privilege %s.%s", s.Node, privilege, diag.DidYouMean(privilege, known)),
				"privileges of the installed version", privilegeFix(privilege, known))
			refusal.Look = "pvesh get /access/roles/Administrator"
			return refusal
		}
	}
	return nil
}

func privilegeFix(privilege string, known []string) string {
	switch {
	case privilege == "VM.Monitor":
		return "Proxmox VE 9 has dropped VM.Monitor: use Sys.Audit for the QEMU monitor, and VM.GuestAgent.* for the guest agent"
	case slices.Contains(known, "VM.Monitor") && (privilege == "VM.Replicate" || strings.HasPrefix(privilege, "VM.GuestAgent.")):
		return "VM.Replicate and VM.GuestAgent.* were added in Proxmox VE 9; on Proxmox VE 8, use VM.Monitor for the guest agent"
	}
	return "correct or remove the privilege"
}
