package provision

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/storage"
)

// planUpdate plans what makes an existing guest as declared. marked says that its creation is not finished.
func (p *planning) planUpdate(g guest.Guest, have guestconf.Config, marked bool) ([]module.Change, error) {
	node, d := p.nodeOf(g)
	var move string
	if marked && p.astray(g.Node) && !d.Running() && !d.ByHA() && p.busy(node, d) == nil { // see arrive
		g.Node, move = string(p.Node), fmt.Sprintf("migrate it from %s, then ", g.Node)
		node, d = p.nodeOf(g)
	}
	env := p.env(node)
	env.Running, env.Fresh = d.Running(), marked && !d.Running() && isNew(have, g.ID)
	var err error
	if env.Running && node.Err == nil {
		if env.RawPending, err = p.rawPending(p.ctx, p.t, g); err != nil {
			return nil, err
		}
	}
	editing := env // a finished guest is shut down first, so that the edit need not plug anything
	editing.Running = env.Running && (marked || p.State != stateStopped)
	edit, err := p.compareConfig(g, have, editing)
	if err != nil {
		return nil, err
	}
	handBack, state := moves.HandBack(p.ctx, p.t, g)
	d.Managed.State = state
	busy, mayRun := p.busy(node, d), p.State != stateStopped && !g.Template
	if mayRun {
		p.reportOutage(g, d, node.Err)
	}
	changes, err := p.planPool(g)
	if err != nil {
		return nil, err
	}
	var downloads, more []module.Change
	if !p.comparing && node.Err == nil {
		if downloads, err = p.planDownloads(g.Node, &edit, p.State == stateRunning && !d.Running() && busy == nil); err != nil {
			return nil, err
		}
	}
	if marked {
		more = append(more, p.finishing(g, env, edit, true))
		more[0].Summary = move + more[0].Summary
	} else if more, err = p.planEdit(d, env, edit, busy == nil); err != nil {
		return nil, err
	}
	if changes = slices.Concat(handBack, changes, more); len(changes) == 0 || p.comparing {
		if node.Err != nil && !p.comparing && !p.t.Performing() && !mayRun {
			p.t.Warn(g.Node, fmt.Sprintf("only the config of %s was compared: %v", g, node.Err))
		}
		return changes, nil
	}
	if busy != nil && (g.Lock != "suspended" || len(changes) > 1 || changes[0].ID != guestID(g.ID)+"/start") {
		return nil, busy
	}
	if err := p.admitUpdate(node, d, have, edit, changes); err != nil {
		return nil, err
	}
	p.precheck(g, edit)
	if marked || !edit.Empty() || p.template() && !g.Template {
		p.foresee(have.After(edit, g.ID), g.Node, g.Template || p.template())
	}
	raw := guestconf.Config{}.After(guestconf.Edit{Raw: edit.Raw}, g.ID)
	return append(downloads, changes...), p.require(g.Node, p.lacks(node, needsOf(g.Kind, withRaw(parameters(edit.Set), raw))))
}

// compareConfig returns the edit that gives a guest its declared configuration, or refuses that edit.
func (p *planning) compareConfig(g guest.Guest, have guestconf.Config, editing guestconf.Env) (guestconf.Edit, error) {
	edit, refusals := guestconf.Compare(have, p.want, editing)
	p.findOtherDevices(g, have)
	if p.comparing { // what an apply cannot correct is a difference too, and must not hide the others
		for i, r := range refusals {
			edit.Fields = append(edit.Fields, guestconf.Field{
				Name: fmt.Sprint("conflict ", i+1), Before: r.Saw, After: r.Want, When: guestconf.Now,
			})
		}
		refusals = nil
	}
	switch {
	case g.Template && p.Template != nil && !*p.Template:
		return edit, p.refuse(g.String()+" is a template", "a guest that is not a template", "set template = true, or clone the template to a new guest ID")
	case len(refusals) > 0:
		return edit, refusals
	case len(edit.Destroy) > 0 && !p.named:
		return edit, p.refuse("the task destroys a disk, but does not set the \"name\" argument",
			"the guest's name as well as its id", fmt.Sprintf("set name = %q", p.name))
	}
	for _, v := range edit.Destroy {
		if err := p.unshared(v.ID); err != nil {
			return edit, err
		}
	}
	return edit, nil
}

// reportOutage reports a guest that should run, if its node is unreachable or HA has given up on it.
func (p *planning) reportOutage(g guest.Guest, d guest.Detail, nodeErr error) {
	switch {
	case nodeErr != nil:
		p.report(g, finding.Unreachable, fmt.Sprintf("%s cannot be reached: %v", g, nodeErr), "only its config was compared")
	case d.RefuseHA("error") != nil:
		p.report(g, finding.Stopped, g.String()+" is in HA's error state",
			"fix the cause, then: ha-manager set "+g.SID()+" --state disabled, and set its state again")
	}
}

// planEdit plans the changes of a finished guest. Unless it is settled, as in a migration or a backup, whether it runs says nothing.
func (p *planning) planEdit(d guest.Detail, env guestconf.Env, edit guestconf.Edit, settled bool) ([]module.Change, error) {
	var power []module.Change
	if settled || d.Lock == "suspended" {
		var err error
		if power, err = p.planPower(d); err != nil {
			return nil, err
		}
	}
	var changes []module.Change
	if p.State == stateStopped && len(power) > 0 {
		changes, power, env.Running = power, nil, false
	}
	if edit.Writes() || len(edit.Resize)+len(edit.Raw) > 0 || p.comparing && !edit.Empty() && len(edit.Destroy) == 0 {
		changes = append(changes, p.editing(d.Guest, env, edit, d.Running() && !env.Running))
	}
	for _, v := range edit.Destroy {
		changes = append(changes, p.destroying(d.Guest, v))
	}
	gated := moves.Gated(d.Guest)
	gated.Tags = slices.Concat(d.Tags, guestOf(d.Kind, d.ID, parameters(edit.Set)).Tags)
	switch {
	case p.template() && !d.Template && (env.Running || len(d.Snapshots) > 0):
		return nil, p.refuse(d.String()+" is running or has snapshots", "a stopped guest without snapshots (required for conversion to a template)",
			`set state = "stopped", and delete the guest's snapshots`)
	case p.template() && !d.Template:
		changes = append(changes, module.Change{
			ID: guestID(d.ID) + "/template", Host: d.Node, Action: module.Run, Summary: fmt.Sprintf("make %s a template", d),
			Final: d.String() + " becomes a template, and can never start again",
			Apply: p.withGuest(makeTemplate),
		})
	case env.Running && edit.NeedsStart() && p.Restart && (settled || !edit.Empty()):
		restart := p.restarting(d.Guest, env, edit.Empty())
		if err := (gates.Stop{Guest: d.Guest, Verb: "restart"}).Refuse(p.ctx, p.t, &restart); err != nil {
			return nil, err
		}
		if err := sitegate.GuardRestart(p.ctx, p.t, &restart, &restart, gated); err != nil {
			return nil, err
		}
		changes = append(changes, restart)
	case env.Running && len(edit.Pending) > 0:
		text := fmt.Sprintf("%s applies the changes to %s only at its next start", d, strings.Join(edit.Pending, ", "))
		if len(edit.Unplugged) > 0 && settled {
			text = fmt.Sprintf("%s has not applied the changes to %s yet", d, strings.Join(edit.Pending, ", "))
			changes = append(changes, p.replugging(d.Guest, env, edit))
		}
		p.report(d.Guest, finding.Pending, text, "set restart = true to restart the guest")
	}
	changes = append(changes, power...)
	if len(power) > 0 && len(power[0].Impact.Stops) == 0 { // A start that restarts other guests takes their turn itself.
		gated.Starts = true
		sitegate.Enqueue(&changes[0], &changes[len(changes)-1], gated)
	}
	return changes, nil
}

func (p *planning) report(g guest.Guest, state finding.State, text, fix string) {
	p.t.Output().Found(finding.Finding{Subject: g.String(), Host: g.Node, State: state, Text: text, Fix: fix})
}

// replugging tries a failed hot-plug again. It is imperative: what stays pending without an error is a finding.
func (p *planning) replugging(g guest.Guest, env guestconf.Env, edit guestconf.Edit) module.Change {
	l, have, keys := p.lifecycle, guestconf.Parse(g.Kind, p.texts[g.ID]), edit.Unplugged
	c := module.Change{
		ID: guestID(g.ID) + "/hotplug", Host: g.Node, Action: module.Update, Imperative: true, Slots: nodeSlots(g.Node),
		Summary: fmt.Sprintf("try again to hot-plug %s of %s", strings.Join(keys, ", "), g),
		Apply: l.withGuest(func(ctx context.Context, t module.Target, now observed) error {
			return l.write(ctx, t, now.Guest, now.config().Digest, env, now.config().Again(keys))
		}),
	}
	again := have.Again(keys)
	guestconf.NoteInterruptions(&c, g, have, again.Set, again.Delete)
	return c
}

// withGuest makes the Apply of a change that acts on the guest as it is then, wherever it is.
func (l *lifecycle) withGuest(act func(context.Context, module.Target, observed) error) func(context.Context, module.Target) error {
	return func(ctx context.Context, t module.Target) error {
		now, err := observe(ctx, t, l.ID)
		if err != nil {
			return err
		}
		return act(ctx, t, now)
	}
}

// differences are the fields of an edit as a plan shows them, with when each takes effect.
func differences(edit guestconf.Edit) (names []string, was, is any) {
	before, after := map[string]string{}, map[string]string{}
	for _, f := range edit.Fields {
		if names = append(names, f.Name); f.Before != "" {
			before[f.Name] = f.Before
		}
		switch {
		case f.When != guestconf.Now:
			after[f.Name] = strings.TrimSpace(fmt.Sprintf("%s (%s)", f.After, f.When))
		case f.After == f.Before: // a secret
			after[f.Name] = f.After + " (changed)"
		case f.After != "":
			after[f.Name] = f.After
		}
	}
	return names, withWholeKeys(before), withWholeKeys(after)
}

// withWholeKeys shows fields as they are, and has saved plans compare them as they always did.
func withWholeKeys(fields map[string]string) any {
	compared := map[string]string{}
	for name, text := range fields {
		compared[name] = guestconf.Abbreviated(name, text)
	}
	if maps.Equal(compared, fields) {
		return fields
	}
	return secret.ShowAs(compared, fields)
}

// attachmentKey matches the keys of devices, and the other keys that name a file of the node or of a storage.
var attachmentKey = lazy.Compile(`\d$|^(rootfs|args|hookscript|cicustom)$`)

func (p *planning) editing(g guest.Guest, env guestconf.Env, edit guestconf.Edit, afterStop bool) module.Change {
	names, before, after := differences(edit)
	l, have := p.lifecycle, guestconf.Parse(g.Kind, p.texts[g.ID])
	c := module.Change{
		ID: guestID(g.ID), Host: g.Node, Action: module.Update, Before: before, After: after, Slots: nodeSlots(g.Node),
		Summary: fmt.Sprintf("change %s of %s", strings.Join(names, ", "), g),
		Apply: l.withGuest(func(ctx context.Context, t module.Target, now observed) error {
			if afterStop { // the stop has applied what was pending, and so changed the digest
				if left, refusals := guestconf.Compare(now.config(), l.want, env); len(refusals) == 0 && within(left, edit) {
					return l.write(ctx, t, now.Guest, now.config().Digest, env, left)
				}
			}
			return l.write(ctx, t, now.Guest, have.Digest, env, edit)
		}),
	}
	edited := guestOf(g.Kind, g.ID, parameters(edit.Set))
	c.Impact.Disks, c.Impact.Lasting = passedDisks(edited, g), edit.Lasting(g)
	for _, v := range edited.Volumes {
		if !slices.ContainsFunc(g.Volumes, func(old guest.Volume) bool { return old.File == v.File }) && !v.CDROM && v.Storage != "" {
			maps.Copy(c.Slots, p.storageSlots(g.Node, []string{v.Storage}))
		}
	}
	if len(edit.Raw) > 0 || slices.ContainsFunc(append(slices.Collect(maps.Keys(edit.Set)), edit.Delete...), attachmentKey.MatchString) {
		c.Intent = forecast.Refits
	}
	if env.Running {
		guestconf.NoteInterruptions(&c, g, have, edit.Set, edit.Delete)
	}
	listed, _ := p.Guest(g.ID) // only the site's list has the guest's replication jobs
	guestconf.NoteLosses(&c, listed, p.Storages, edit.Set, edit.Delete)
	return c
}

// within reports whether an edit changes no other fields than the planned one.
func within(edit, planned guestconf.Edit) bool {
	return !slices.ContainsFunc(edit.Fields, func(f guestconf.Field) bool {
		return !slices.ContainsFunc(planned.Fields, func(p guestconf.Field) bool { return p.Name == f.Name })
	})
}

func parameters(set map[string]string) url.Values {
	params := url.Values{}
	for key, value := range set {
		params.Set(key, value)
	}
	return params
}

func secretsOf(edit guestconf.Edit) map[string][]secret.String {
	all := map[string][]secret.String{}
	for key, value := range edit.Secrets {
		all[key] = []secret.String{value}
	}
	return all
}

// volumeWork matches the parameters with which a container's volume may be formatted or freed before the call answers.
var volumeWork = lazy.Compile(`(^|&)(mp\d+=|delete=unused)`)

// configCall changes a config. For a VM it starts a task, since it may copy an image.
func configCall(g guest.Guest, params url.Values) api.Call {
	c := guestCall(http.MethodPut, g, params, "config")
	if g.Kind == guest.VM {
		c.Method, c.Timeout = http.MethodPost, copyWait
	} else if volumeWork.MatchString(params.Encode()) {
		c.Slow, c.Timeout = true, copyWait
	}
	return c
}

// write applies an edit without what it destroys. Proxmox VE refuses it if the config no longer has the digest.
func (l *lifecycle) write(ctx context.Context, t module.Target, g guest.Guest, digest string, env guestconf.Env, edit guestconf.Edit) error {
	edit, drives := withoutAppended(edit)
	if edit.Writes() {
		c := configCall(g, parameters(edit.Set))
		c.Params.Set("digest", digest)
		if c.Secrets = secretsOf(edit); len(edit.Delete) > 0 {
			c.Params.Set("delete", strings.Join(edit.Delete, ","))
		}
		if err := callPatiently(ctx, t, g.Node, c); err != nil {
			return err
		}
		digest = ""
	}
	if err := drives.write(ctx, t, g, digest); err != nil {
		return err
	}
	if len(edit.Raw) > 0 {
		if err := l.writeRaw(ctx, t, edit); err != nil {
			return err
		}
	}
	if len(edit.Resize) > 0 {
		if err := l.grow(ctx, t, g, env); err != nil {
			return err
		}
	}
	if len(edit.Then) == 0 {
		return nil
	}
	return callPatiently(ctx, t, g.Node, configCall(g, parameters(edit.Then)))
}

// grow resizes the volumes that are smaller than declared.
func (l *lifecycle) grow(ctx context.Context, t module.Target, g guest.Guest, env guestconf.Env) error {
	now, err := observe(ctx, t, g.ID) // only now is the size of an image known
	if err != nil {
		return err
	}
	left, refusals := guestconf.Compare(now.config(), l.want, env)
	if len(refusals) > 0 {
		return refusals
	}
	for _, r := range left.Resize {
		if err := callPatiently(ctx, t, now.Node, guestCall(http.MethodPut, now.Guest, url.Values{"disk": {r.Disk}, "size": {r.Size}}, "resize")); err != nil {
			return err
		}
	}
	return nil
}

func (p *planning) destroying(g guest.Guest, v guestconf.Volume) module.Change {
	return module.Change{
		ID: guestID(g.ID) + "/" + v.Slot, Host: g.Node, Action: module.Delete, Risk: module.RiskDestructive,
		Summary: fmt.Sprintf("destroy the volume %s of %s", v.ID, g), Final: fmt.Sprintf("the data on %s of %s is lost", v.ID, g),
		Apply: func(ctx context.Context, t module.Target) error { return destroyVolume(ctx, t, g.ID, v) },
	}
}

func destroyVolume(ctx context.Context, t module.Target, id int, v guestconf.Volume) error {
	now, err := observe(ctx, t, id)
	if err != nil {
		return err
	}
	c := now.config()
	key := c.Unused(v.ID)
	if key == "" {
		return fmt.Errorf("%s is not an unused disk of %s, so the volume is not destroyed; check: %s pending %d", v.ID, now, now.Kind.Tool(), id)
	}
	return callPatiently(ctx, t, now.Node, configCall(now.Guest, url.Values{"delete": {key}, "digest": {c.Digest}}))
}

// restarting restarts a guest in one task or job on its node, so that a run that is killed does not leave it stopped. The guests of
// one task restart one after the other. resumed says that an earlier run has made the changes, and may be restarting it.
func (p *planning) restarting(g guest.Guest, env guestconf.Env, resumed bool) module.Change {
	l := p.lifecycle
	return module.Change{
		ID: guestID(g.ID) + "/restart", Host: g.Node, Action: module.Run, Risk: module.RiskDisruptive,
		Summary: fmt.Sprintf("restart %s, so that its changes take effect%s", g, l.shutdown().Threat()),
		Impact:  module.Impact{Stops: []module.Stop{{Guest: g.String()}}}, Slots: map[string]int{"restart/" + p.t.Task(): 1},
		Apply: func(ctx context.Context, t module.Target) error { return l.restart(ctx, t, env, resumed) },
	}
}

func (l *lifecycle) restart(ctx context.Context, t module.Target, env guestconf.Env, resumed bool) error {
	watch := keepWaiting
	restarted := func(now observed) (err error) {
		if env.RawPending, err = l.rawPending(ctx, t, now.Guest); err != nil {
			return err
		}
		if edit, _ := guestconf.Compare(now.config(), l.want, env); !now.Running() || len(edit.Pending) > 0 {
			return watch(fmt.Errorf("the guest has not restarted with the changes; check: pvenode task list --vmid %d", l.ID))
		}
		return nil
	}
	if resumed {
		if err := l.awaitTasks(ctx, t); err != nil {
			return err
		}
	}
	now, err := observe(ctx, t, l.ID)
	if err == nil && now.Running() && (!resumed || restarted(now) != nil) {
		if err := l.mayRestart(ctx, t, now); err != nil {
			return err
		}
		if err := (gates.Stop{Guest: now.Guest, Verb: "restart"}).Await(ctx, t); err != nil {
			return err
		}
		watch = watchStart(ctx, t, now.Guest)
		if now.Kind == guest.VM && !l.Force {
			err = l.callShutdown(ctx, t, now.Guest, "reboot")
		} else {
			err = moves.ShutDown(ctx, t, now.Guest, l.shutdown(), "restart")
		}
	}
	if err != nil {
		return err
	}
	return l.awaitRestart(ctx, t, restarted)
}

// awaitRestart waits for the start that follows a guest's shutdown. Proxmox VE does not repeat that start if a backup has
// locked the guest in between.
func (l *lifecycle) awaitRestart(ctx context.Context, t module.Target, restarted func(observed) error) error {
	failure := l.await(ctx, t, l.String()+" is running again", restarted)
	if failure == nil {
		return nil
	}
	now, err := observe(ctx, t, l.ID)
	if err != nil || now.Running() {
		return failure
	}
	if guest.FailedOnLock(failure) {
		return l.switchTo(ctx, t, now.Detail, stateRunning)
	}
	return moves.RecordStart(ctx, t, now.Guest, failure)
}

func (p *planning) planPool(g guest.Guest) ([]module.Change, error) {
	pool := p.Pool
	if pool == "" || pool == g.Pool {
		return nil, nil
	}
	c := module.Change{
		ID: guestID(g.ID) + "/pool", Host: g.Node, Action: module.Update, Summary: fmt.Sprintf("put %s into pool %s", g, pool),
		After: map[string]string{"pool": pool},
		Apply: func(ctx context.Context, t module.Target) error {
			params := url.Values{"poolid": {pool}, "vms": {strconv.Itoa(g.ID)}, "allow-move": {"1"}}
			return members.Call(ctx, t, g.Node, api.Call{Method: http.MethodPut, Path: "/pools", Params: params}, nil)
		},
	}
	if g.Pool != "" {
		c.Before = map[string]string{"pool": g.Pool}
	}
	forecast.Add(&c, forecast.Pool{Name: pool, Guests: []int{g.ID}, KeepsOthers: true})
	if err := p.require("", p.lacksPool(pool)); err != nil {
		return nil, err
	}
	err := storage.CheckChange(p.ctx, p.t, nil, &c)
	return []module.Change{c}, err
}
