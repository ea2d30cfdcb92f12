// Package reconcile makes a module of the declaration of a kind of object. The module plans, writes, proves and imports;
// the kind says where its objects are, and in hooks where Proxmox VE departs from the usual.
package reconcile

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Collection is where the objects of a kind are. Other kinds refer to it: see Session.Needs.
type Collection struct {
	// Name starts the ID of a change, "user/ann@pve", and is the name of the module unless that has several kinds.
	Name string
	// Noun is what messages call an object.
	Noun string
	// Path lists the objects, with Params; Path/KEY is one of them. With {node} in it, each node has its own.
	Path   string
	Params url.Values
	// Key is the field that identifies an object in the list and at its creation.
	Key string
	// Items says that the list lacks fields, so each object is also read by itself.
	Items bool
	// List, if set, replaces reading Path.
	List func(ctx context.Context, s *Session) (object.Objects, error)
	// One, if set, reads one object as the list has it; nil if it does not exist. See Session.Find.
	One func(ctx context.Context, s *Session, key string) (object.Values, error)
	// Item, if set, replaces reading Path/KEY.
	Item func(ctx context.Context, s *Session, key string) (object.Values, error)
}

func (c *Collection) perNode() bool { return strings.Contains(c.Path, "{node}") }

func (c *Collection) path(node string) string {
	return strings.ReplaceAll(c.Path, "{node}", url.PathEscape(node))
}

// ID is that of the changes of an object.
func (c *Collection) ID(node, key string) string {
	if c.perNode() {
		return c.Name + "/" + node + "/" + key
	}
	return c.Name + "/" + key
}

// Kind declares a kind whose arguments are A, a struct with the tags of object.Field. Only Collection is required.
type Kind[A any] struct {
	*Collection
	// Known are the tags of parameters that have no argument and are not plain text. "delete,array" is for a path
	// that takes the names to clear as an array.
	Known []string
	// ReadOnly are fields of an answer that are no parameters.
	ReadOnly []string
	// CreateAtItem creates at Path/KEY instead of Path.
	CreateAtItem bool
	// EmptyClears is for a path without the parameter delete: a field is cleared by sending its unset value.
	EmptyClears bool
	// Lost is what is lost for good with an object, such as "its tokens". It makes the deletion destructive.
	Lost string
	// Protected objects belong to Proxmox VE. They are not deleted, not imported, and never undeclared.
	Protected func(key string, have object.Values) bool

	// Wants corrects the object that the tags make of the arguments, or makes several of it. Without a key argument, the
	// key is the name of the task.
	Wants func(a A, o object.Object) []object.Object
	// Resolve completes a wanted object with what only the cluster can tell. It may refuse.
	Resolve func(ctx context.Context, s *Session, a A, have object.Values, want *object.Object) error
	// Foresee returns an existing object as it is once earlier tasks have changed other objects.
	Foresee func(s *Session, key string, have object.Values) object.Values
	// Claim corrects the identity under which a task claims an object's fields. It may claim more.
	Claim func(t module.Target, usual claim.Object, want object.Object) claim.Object
	// Natural gives the natural keys of an object: see KeyOf.
	Natural func(object.Values) []claim.Key
	// Diff replaces the comparison by tags.
	Diff func(have, want object.Values) []object.Difference
	// Holds reports whether an existing object has a secret. Without it, secrets are only sent at creation.
	Holds func(ctx context.Context, s *Session, step Step, name string, value []secret.String) (bool, error)
	// Stores has a read for each secret that the API does not return. The read exits with 1 if an object has the secret,
	// and with 0 if not. Without a read, such a secret cannot be removed.
	Stores map[string]func(key string) transport.Command
	// Check refuses what Proxmox VE would reject or must not get. It also sees a step without an Action.
	Check func(ctx context.Context, s *Session, a A, step Step) error
	// Review sees all changes of a task together, also if there are none. It may refuse them, or add to them.
	Review func(ctx context.Context, s *Session, a A, changes []module.Change) ([]module.Change, error)
	// Describe amends the change of a step.
	Describe func(a A, step Step, c *module.Change)
	// Calls replaces the usual call of a step. It may modify and return it.
	Calls func(step Step, usual api.Call) []api.Call
	// Write carries a step out in place of any call, for objects that the API does not have.
	Write func(ctx context.Context, s *Session, step Step) error
	// After runs when the calls have succeeded, with the answer to the last.
	After func(ctx context.Context, s *Session, a A, step Step, answer json.RawMessage) error
	// Omit deletes from a copy of an object's values what a task cannot declare, and says why.
	Omit func(key string, have object.Values) (notes []string)
	// Import replaces the usual tasks, which are one for each object that is not protected, named by its key.
	Import func(s *Session, all object.Objects, usual []object.Declared) []object.Declared
}

// Step is what has to be done with one object.
type Step struct {
	// Action is module.Create, Update or Delete; "" if the object is as wanted.
	Action module.Action
	Want   object.Object
	// Have is nil if the object does not exist.
	Have object.Values
	// Diffs and Secrets are the fields of an update.
	Diffs   []object.Difference
	Secrets []string
}
