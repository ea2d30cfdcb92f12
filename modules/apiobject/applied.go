package apiobject

// This file notices edits of the parameters that the API does not return: secrets, and those that are sent only at creation.

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/pxrun/pxrun/modules/notification"
)

func recordName(a args) string { return "api" + strings.ReplaceAll(a.Path, "/", "~") }

func secretArgument(a args, field string) applied.Argument {
	return applied.Argument{Name: "secrets." + field, Value: a.Secrets[field].Reveal(), Secret: true}
}

// createArguments are the parameters that are sent only at creation. have is the object as it is, or nil.
func createArguments(a args, have map[string]string) (all []applied.Argument) {
	for _, field := range slices.Sorted(maps.Keys(a.Create)) {
		value := strings.Join(a.Create[field].values, "\n")
		all = append(all, applied.Argument{
			Name: "create." + field, Value: value, Secret: secret.ByName(field, value), InEffect: have[field] == value,
			Fix: `restore the old value, move the parameter to "values" if the API can change it, or remove the object with ensure = "absent" and add it again`,
		})
	}
	return all
}

// storedAsIs matches the secrets that Proxmox VE neither encodes nor trims when it stores them.
var storedAsIs = lazy.Compile(`^[!-~]([ -~]*[!-~])?$`)

// holdsSecret compares a secret with the API's answer, with the file in which Proxmox VE keeps it, or else with the record.
func holdsSecret(ctx context.Context, s *reconcile.Session, a args, step reconcile.Step, field string) (bool, error) {
	value, collection, id := a.Secrets[field], path.Dir(a.Path), path.Base(a.Path)
	file, content, isStoragePassword := storage.SecretFile(step.Have["type"], field, id, value.Reveal())
	keyOption, keyFile := storage.KeyFile(step.Have["type"], id)
	switch have := step.Have[field]; {
	case field == "encryption-key" && holdsKey(have, value):
		return true, nil
	case have != "":
		return have == value.Reveal(), nil
	case collection == "/storage" && field == keyOption:
		return s.FileHolds(ctx, keyFile, value)
	case !storedAsIs.MatchString(value.Reveal()):
	case path.Dir(collection) == "/cluster/notifications/endpoints" && (field == "token" || field == "password"):
		return notification.HoldsSecret(ctx, s, id, field, []secret.String{value})
	case collection == "/cluster/metrics/server" && field == "token":
		return s.FileHolds(ctx, notification.MetricTokenFile(id), value)
	case collection == "/storage" && isStoragePassword:
		return s.FileHolds(ctx, file, secret.New(content))
	}
	r, err := applied.Read(ctx, s.Target, s.Node, recordName(a))
	// A secret that pxrun has not written may differ from the object's, so it is written once.
	return r.Compare(secretArgument(a, field)) == applied.Same, err
}

// reviewCreation reports the edits of "create", and records the baseline of an object that has none.
func reviewCreation(ctx context.Context, s *reconcile.Session, a args, step reconcile.Step) error {
	isHidden := func(field string) bool { return step.Have[field] == "" }
	needsRecord := len(a.Create) > 0 || slices.ContainsFunc(slices.Collect(maps.Keys(a.Secrets)), isHidden)
	if step.Have == nil || step.Want.Absent || step.Action == module.Create || !needsRecord {
		return nil
	}
	r, err := applied.Read(ctx, s.Target, s.Node, recordName(a))
	if err != nil {
		return err
	}
	for field := range a.Secrets {
		if !slices.Contains(step.Secrets, field) {
			r = r.With(secretArgument(a, field))
		}
	}
	r.Review(s.Target, "object "+a.Path, "", createArguments(a, step.Have)...).WriteAfterRun(s.Target, s.Node)
	return nil
}

// recordStep records what a step has sent.
func recordStep(ctx context.Context, s *reconcile.Session, a args, step reconcile.Step, _ json.RawMessage) (err error) {
	r := applied.For(recordName(a))
	switch {
	case step.Action == module.Delete:
		return r.Remove(ctx, s.Target, s.Node)
	case step.Action == module.Create:
		r = applied.Created(recordName(a), createArguments(a, nil)...)
	case len(step.Secrets) == 0:
		return nil
	default:
		if r, err = applied.Read(ctx, s.Target, s.Node, recordName(a)); err != nil {
			return err
		}
	}
	for field := range a.Secrets {
		r = r.With(secretArgument(a, field))
	}
	return r.Write(ctx, s.Target, s.Node)
}
