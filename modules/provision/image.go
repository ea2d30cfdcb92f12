package provision

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

//go:embed image.md
var imageDoc string

type imageOut struct {
	Volume string `hcl:"volume" doc:"Volume ID, already known during planning."`
}

func imageModule() module.Module {
	return module.Define(module.Spec{
		Name: "image", Summary: "Put a cloud image, ISO, container template or snippet on a storage", Doc: imageDoc,
		Scope: module.PerCluster,
	}, module.Funcs[imageArgs, imageOut]{
		Probes: func(t module.Target, _ imageArgs) []module.Probe {
			return members.ProbesWith(t, storage.Probe())
		},
		Plan: planImage,
		Known: func(t module.Target, a imageArgs) imageOut {
			a.Template = rememberedName(t, a.Template, a.Template)
			f, _ := a.file() // Validate has passed
			return imageOut{Volume: f.volume()}
		},
		Read: func(ctx context.Context, t module.Target, a imageArgs) (imageOut, error) {
			f, _, err := a.resolve(ctx, t)
			return imageOut{Volume: f.volume()}, err
		},
	})
}

// resolve names the file. For a template that takes pveam's index, which also gives the origin.
func (a *imageArgs) resolve(ctx context.Context, t module.Target) (f imageFile, o imageOrigin, err error) {
	if a.Template != "" {
		view, err := members.Recent(ctx, t, "template "+a.Template)
		if err == nil {
			own := func(node string) bool { return t.Selected(node) && slices.Contains(t.Tasks().TaskHosts(), node) }
			o, err = a.lookUp(ctx, t, view.Actors[max(slices.IndexFunc(view.Actors, own), 0)])
		}
		if err != nil {
			return f, o, err
		}
	}
	f, err = a.file()
	return f, o, err
}

func planImage(ctx context.Context, t module.Target, a imageArgs) ([]module.Change, error) {
	f, origin, err := a.resolve(ctx, t)
	if err != nil {
		return nil, err
	}
	if o := module.Claim(t, "image "+f.volume(), "image "+f.volume()); o.Ensure(a.Ensure) {
		o.Arguments(a, "checksum", "source")
	}
	view, err := members.Recent(ctx, t, "image "+f.volume())
	if err != nil {
		return nil, err
	}
	store, err := readImageStore(ctx, t, view, f.storage)
	if err != nil {
		return nil, err
	}
	absent := a.Ensure == "absent"
	if absent && (!store.exists || store.root() == "") {
		return nil, nil
	}
	if refusal := store.refuse(f); refusal != nil && !absent {
		if forecast.Of(t).MayAddStorage(f.storage) != "" {
			return []module.Change{{
				ID: "image/" + f.volume(), Host: view.Actors[0], Action: module.Create, Summary: "add " + f.volume(),
				Intent: f.volume(), Predicted: "an earlier task may set up storage " + f.storage,
				Apply: func(context.Context, module.Target) error { return refusal },
			}}, nil
		}
		return nil, refusal
	}
	places, err := store.places(t, view, f)
	if err != nil {
		return nil, err
	}
	copies, err := readCopies(ctx, t, store, places)
	if err != nil {
		return nil, err
	}
	p := imagePlan{imageFile: f, reader: view.Actors[0], forecast: store.forecast, places: places, copies: copies}
	if absent {
		return p.remove(ctx, t)
	}
	if a.Template == "" {
		origin, err = a.origin(t, f)
	}
	if err == nil {
		err = origin.settle(ctx, t, places[0].node, "checksum")
	}
	if err != nil {
		return nil, err
	}
	return p.provide(ctx, t, origin)
}

// readCopies reads all places at once. A storage that an earlier task makes usable counts as empty.
func readCopies(ctx context.Context, t module.Target, store imageStore, places []imagePlace) ([]imageCopy, error) {
	copies, failures := make([]imageCopy, len(places)), make([]error, len(places))
	if store.fresh && store.mountPoint() != "" {
		return copies, nil
	}
	iter.Iterator[imagePlace]{MaxGoroutines: len(places)}.ForEachIdx(places, func(i int, p *imagePlace) {
		copies[i], failures[i] = p.read(ctx, t)
	})
	var refusals module.Refusals
	for i, err := range failures {
		if p := places[i]; err != nil && store.forecast == "" {
			refusals = append(refusals, &module.Refusal{
				Host: p.node, Gate: "image " + p.volume(), Saw: fmt.Sprintf("storage %s cannot be read: %v", p.storage, err),
				Want: "an active storage", Look: "pvesm status --storage " + p.storage, Fix: "repair the storage, or exclude the node with --limit",
			})
		}
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	return copies, nil
}

// imagePlan is what was read about a file.
type imagePlan struct {
	imageFile
	reader   string // a quorate node
	forecast string
	places   []imagePlace
	copies   []imageCopy // by place
}

// change begins the change of a place.
func (p imagePlan) change(at imagePlace, action module.Action, verb string) module.Change {
	c := module.Change{
		ID: "image/" + p.volume(), Host: at.node, Action: action, Summary: verb + " " + p.volume(), Group: "image",
		Predicted: p.forecast, Intent: p.volume(),
	}
	if !at.shared {
		c.ID, c.Summary = c.ID+"@"+at.node, c.Summary+" on "+at.node
	}
	return c
}

func (p imagePlan) provide(ctx context.Context, t module.Target, o imageOrigin) ([]module.Change, error) {
	var users []imageUser
	follows := p.content == "iso" && o.list != nil // the publisher may have changed a CD that is in a drive
	if (p.content == snippets || follows) && slices.ContainsFunc(p.copies, func(c imageCopy) bool { return c.exists && c.checksum != o.checksum }) {
		var err error
		if users, err = readImageUsers(ctx, t, p.reader, p.volume()); err != nil {
			return nil, err
		}
	}
	var changes []module.Change
	for i, at := range p.places {
		user := slices.IndexFunc(users, func(u imageUser) bool { return at.shared || u.node == at.node })
		switch have := p.copies[i]; {
		case have.is(o.checksum), have.exists && (o.unlisted != nil || o.update != nil):
		case o.unlisted != nil && o.update == nil:
			return nil, o.unlisted
		case follows && have.exists && user >= 0:
			t.Warn(at.node, fmt.Sprintf("%s may differ from the currently published file, but is not replaced because guest %d uses it. "+
				"To download the published file, set the \"name\" argument to a different file name", p.volume(), users[user].id))
		case p.content == snippets:
			changes = append(changes, p.writeSnippet(at, have, o, renewedBy(at, users)))
		default:
			if err := at.refuseOCI(ctx, t, o.reference != ""); err != nil {
				return nil, err
			}
			changes = append(changes, p.fetchImage(at, have, o))
		}
	}
	if len(changes) > 0 && o.update != nil {
		if r, ok := errors.AsType[*module.Refusal](o.unlisted); ok && !t.Performing() {
			t.Warn(r.Host, fmt.Sprintf("%s: according to the outdated template index, %s", r.Gate, r.Saw))
		}
		changes = slices.Insert(changes, 0, *o.update)
	}
	if len(changes) > 0 && o.hidden {
		t.Warn("", "Proxmox VE writes the whole URL of "+p.name+" to the node's task log, including any password or token in the URL. "+
			"Use a URL that expires, or download the file yourself and upload it with the \"source\" argument")
	}
	return changes, nil
}

func (p imagePlan) fetchImage(at imagePlace, have imageCopy, o imageOrigin) module.Change {
	algorithm, _, _ := strings.Cut(o.checksum, ":")
	// A file of unknown content may be the right one. That cannot be told of one that was unpacked.
	verify := have.exists && !strings.HasPrefix(have.checksum, algorithm) && p.unpacker == "" && checksumForm.MatchString(o.checksum)
	c := p.change(at, module.Create, "add")
	switch {
	case verify:
		c = p.change(at, module.Update, "verify")
		c.Summary += ", and replace it if its checksum differs"
	case have.exists:
		c = p.change(at, module.Update, "replace")
	}
	if have.exists {
		c.Before = map[string]any{"checksum": cmp.Or(have.checksum, "(not known)")}
	}
	c.After = map[string]any{"checksum": o.checksum, "from": o.shown}
	c.Slots = map[string]int{c.ID: 1}
	switch {
	case o.update != nil:
		c.After, c.Predicted = map[string]any{"from": "the updated index"}, o.update.Predicted
	case o.reference != "":
		c.After = map[string]any{"from": o.shown}
	case o.checksum == "" && o.pin != "":
		c.After, c.Slots[o.pin] = map[string]any{"checksum": "(recorded at the first download)", "from": o.shown}, 1
	case o.checksum == "":
		c.After, c.Predicted = map[string]any{"from": o.shown}, "the checksum list cannot be read until the earlier tasks have run"
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		if done, err := at.provided(ctx, t, o); done || err != nil {
			return err
		}
		if verify {
			if same, err := at.adopt(ctx, t, o.checksum); same || err != nil {
				return err
			}
		}
		return at.fetch(ctx, t, o)
	}
	return c
}

func (p imagePlan) writeSnippet(at imagePlace, have imageCopy, o imageOrigin, renewed string) module.Change {
	shown := func(text, checksum, hidden string) map[string]any {
		switch {
		case o.text.Sensitive():
			text = hidden
		case len(text) > shownLimit || !utf8.ValidString(text):
			text = checksum
		}
		return map[string]any{"content": text}
	}
	c := p.change(at, module.Create, "add")
	if have.exists {
		c = p.change(at, module.Update, "replace")
		c.Before = shown(have.text, have.checksum, "(another secret)")
	}
	c.After = shown(o.text.Reveal(), o.checksum, "(secret)")
	if have.exists && renewed != "" {
		c.Summary += "; at the next start, cloud-init sees a new instance and makes new SSH host keys on " + renewed
		c.Risk, c.Impact.Lasting = module.RiskDisruptive, []string{guestconf.NewHostKeys(renewed)}
	}
	c.Apply = func(ctx context.Context, t module.Target) error { return at.write(ctx, t, o.text) }
	return c
}

func (p imagePlan) remove(ctx context.Context, t module.Target) ([]module.Change, error) {
	if !slices.ContainsFunc(p.copies, func(c imageCopy) bool { return c.exists }) {
		return nil, nil
	}
	users, err := readImageUsers(ctx, t, p.reader, p.volume())
	if err != nil {
		return nil, err
	}
	var using []string
	for _, u := range users {
		if u.plannedFor(t, module.Update) {
			p.forecast = fmt.Sprintf("guest %d uses the file, but an earlier task changes that guest", u.id)
		} else {
			using = append(using, fmt.Sprintf("guest %d (%s)", u.id, u.key))
		}
	}
	if len(using) > 0 {
		return nil, &module.Refusal{
			Gate: "remove " + p.volume(), Saw: "used by " + strings.Join(using, ", "), Want: "a file that no guest or snapshot uses",
			Look: "grep -rF " + p.volume() + " /etc/pve/nodes", Fix: "remove the file from these guests and their snapshots first",
		}
	}
	var changes []module.Change
	for i, at := range p.places {
		if p.copies[i].exists {
			c := p.change(at, module.Delete, "remove")
			c.Risk, c.Apply = module.RiskDestructive, at.delete
			changes = append(changes, c)
		}
	}
	return changes, nil
}
