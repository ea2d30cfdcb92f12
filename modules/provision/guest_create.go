package provision

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// blueprint is a guest with its config, as it is or as an earlier task leaves it.
type blueprint struct {
	guest.Guest
	config guestconf.Config
}

// origin is how a new guest is made.
type origin struct {
	how   string // for the summary
	edit  guestconf.Edit
	after guestconf.Config
	needs needs
	// only is the one node that can make it; "" if any can. holds are slots beside those of its storages.
	only  string
	holds []string
	// call makes it on a node, and is sent to the node via.
	call func(node string) (via string, c api.Call)
}

// accessKeys are the settings that let somebody into a guest, or let a guest reach into its node.
var accessKeys = strings.Fields("ssh*keys *password cicustom unprivileged mp* dev* lxc* hostpci* usb* virtiofs* args hookscript")

// passedDisks are the disks of its node that a guest gets and did not have.
func passedDisks(g, before guest.Guest) (disks []string) {
	for _, v := range g.Volumes {
		had := slices.ContainsFunc(before.Volumes, func(old guest.Volume) bool { return old.File == v.File })
		if strings.HasPrefix(v.File, "/dev/") && !v.CDROM && !had {
			disks = append(disks, fmt.Sprintf("for guest %d: %s", g.ID, path.Base(v.File)))
		}
	}
	return disks
}

// planCreation plans a new guest in two changes. Only the first holds its storages. leftover says that an earlier creation
// still has the ID.
func (p *planning) planCreation(leftover bool) ([]module.Change, error) {
	l, name := p.lifecycle, p.lifecycle.String()
	c := module.Change{ID: guestID(p.ID), Action: module.Create, Summary: "create " + name, Setting: true}
	if p.comparing { // later tasks need to know only that it comes
		c.Intent = guest.Guest{ID: p.ID, Kind: p.kind, Name: l.name, Pool: p.Pool, Node: p.nodes[0], Template: p.template()}
		c.Apply = func(context.Context, module.Target) error { return errGone }
		return []module.Change{c}, nil
	}
	if !leftover { // that creation has its ID already, and may still succeed
		if err := p.checkIDRule(); err != nil {
			return nil, err
		}
	}
	from := p.fromScratch
	if p.Clone != 0 {
		from = p.fromClone
	}
	o, err := from()
	if err != nil {
		return nil, err
	}
	if err := p.require("", p.lacksPool(p.Pool)); err != nil {
		return nil, err
	}
	if c.Host, err = p.place(o.needs, o.only); err != nil {
		return nil, err
	}
	if err := p.checkInService(c.Host); err != nil {
		return nil, err
	}
	if err := p.admit(p.capacityOf([]string{c.Host}).nodes[c.Host], o.needs.proposal); err != nil {
		return nil, err
	}
	if err := p.checkID(leftover); err != nil {
		return nil, err
	}
	downloads, err := p.planDownloads(c.Host, &o.edit, false)
	if err != nil {
		return nil, err
	}
	g := p.foresee(o.after, c.Host, p.template())
	if g.Pool = p.Pool; !p.template() {
		g.Status = cmp.Or(p.State, stateRunning)
	}
	p.warnOfMemory(g)
	c.Summary += " on " + c.Host + o.how
	if leftover {
		c.Summary = "wait for the unfinished creation of guest " + strconv.Itoa(p.ID) + "; if that has failed, remove the incomplete guest and " + c.Summary
		c.Final = fmt.Sprintf("the incomplete guest %d is destroyed if its creation has failed", p.ID)
	}
	c.Intent, c.After = g, withWholeKeys(p.shown(o.edit))
	c.Impact.Access, c.Impact.Disks = accessKeys, passedDisks(g, guest.Guest{})
	c.Slots = p.storageSlots(cmp.Or(o.only, c.Host), storagesOf(g))
	for _, slot := range o.holds {
		c.Slots[slot] = 1
	}
	via, call := o.call(c.Host)
	if call.Timeout = copyWait; p.Pool != "" {
		call.Params.Set("pool", p.Pool)
	}
	if p.Clone == 0 { // its call has the whole edit
		o.edit = guestconf.Edit{}
	}
	p.precheck(g, o.edit, call)
	c.Apply = func(ctx context.Context, t module.Target) error { return l.create(ctx, t, via, call, leftover) }
	node, _ := p.nodeOf(g)
	return append(downloads, c, p.finishing(g, p.env(node), guestconf.Edit{}, false)), nil
}

// foresee tells later tasks what the guest will be.
func (p *planning) foresee(c guestconf.Config, node string, template bool) guest.Guest {
	g := c.Guest(p.ID, node)
	g.Template = template
	p.earlier.blueprints[p.ID] = blueprint{g, c}
	p.naturalKeys(c, template)
	return g
}

func (p *planning) shown(edit guestconf.Edit) map[string]string {
	shown := map[string]string{}
	for _, f := range edit.Fields {
		shown[f.Name] = cmp.Or(f.After, "removed")
	}
	if p.Pool != "" {
		shown["pool"] = p.Pool
	}
	return shown
}

// freshEnv is the Env of a guest that has no node yet.
func (p *planning) freshEnv() guestconf.Env {
	return guestconf.Env{ID: p.ID, Fresh: true, TagStyle: p.TagStyle}
}

func (p *planning) fromScratch() (origin, error) {
	if p.kind == guest.CT && p.image == "" {
		return origin{}, p.refuse(p.gate+" does not exist", "a source to create the guest from", "set the argument \"image\" or \"clone\"")
	}
	arch := p.newArchitecture()
	env := p.freshEnv()
	env.Arch = arch.name
	if p.kind == guest.VM {
		env.CPU = p.commonCPU()
	}
	edit, refusals := guestconf.Creation(p.want, env)
	if len(refusals) > 0 {
		return origin{}, refusals
	}
	o := origin{edit: edit, after: guestconf.Config{Kind: p.kind}.After(edit, p.ID)}
	params := parameters(edit.Set)
	params.Set("vmid", strconv.Itoa(p.ID))
	params.Set("description", withMark(edit.Set["description"], p.ID))
	params.Del("onboot") // see configure
	if params.Has("smbios1") {
		params.Set("smbios1", guestconf.WithUUID(params.Get("smbios1")))
	}
	if p.image != "" {
		params.Set("ostemplate", p.image)
		o.how = " from " + p.image
	}
	o.needs = needsOf(p.kind, withRaw(params, o.after))
	o.needs.arch = arch
	o.needs.proposal = p.proposeNew(guestconf.Config{}, o.after, edit)
	o.call = func(node string) (string, api.Call) {
		return node, api.Call{Method: http.MethodPost, Path: api.Join("/nodes", node, p.kind.API()), Params: params, Secrets: secretsOf(edit)}
	}
	return o, nil
}

// commonCPU is the CPU type that migrates between all x86 nodes.
func (p *planning) commonCPU() string {
	if was := p.approved(); was != nil {
		if g, ok := was.Intent.(guest.Guest); ok {
			return g.CPU
		}
	}
	var flags []map[string]bool
	for _, n := range p.capacityOf(p.nodes).nodes {
		if n.Err == nil && n.Arch != guest.ARM {
			flags = append(flags, n.Flags)
		}
	}
	cpu := guest.CommonCPU(flags...)
	if len(flags) < len(p.nodes) && cpu > "x86-64-v2-AES" { // a node that does not answer may be the oldest
		return "x86-64-v2-AES"
	}
	return cpu
}

// source finds the guest to clone. known is false if an earlier task may make it, in a way that the plan cannot foresee.
func (p *planning) source() (src blueprint, known bool, err error) {
	if src, known = p.earlier.blueprints[p.Clone]; known {
		p.forecast = fmt.Sprintf("an earlier task creates or changes %s", src)
		return src, true, nil
	}
	g, there := p.Guest(p.Clone)
	if !there || p.earlier.removes(guestID(p.Clone)) {
		coming := p.mayProvide(0, forecast.Need{Thing: traits.Guest, Name: strconv.Itoa(p.Clone)})
		return src, false, p.require("", lack{coming: coming, Diagnosis: module.Diagnosis{
			Saw: fmt.Sprintf("there is no guest %d to clone", p.Clone), Look: "pvesh get /cluster/resources --type vm",
			Fix: "correct the \"clone\" argument, or put the template's task before this task",
		}})
	}
	src = blueprint{g, guestconf.Parse(g.Kind, p.texts[g.ID])}
	if g.Kind == guest.CT && g.Lock == "disk" { // it is being cloned, and this clone waits
		g.Lock = ""
	}
	node, d := p.nodeOf(g)
	switch busy := p.busy(node, d); {
	case busy != nil:
		err = busy
	case g.Unfinished:
		err = p.refuse(fmt.Sprintf("the creation of %s is not finished", g), "a complete source", "apply the task of the source guest first")
	case g.Kind == guest.CT && d.Running():
		err = p.refuse(g.String()+" is running", "a template, or a stopped container", "shut down the source container first")
	case offline.Skips(p.t, g.Node):
		err = p.refuse(fmt.Sprintf("%s is on %s, which is offline", g, g.Node), "a source on a node that is online", offline.HowToInclude(p.t, g.Node))
	case !p.t.Selected(g.Node):
		err = p.refuse(fmt.Sprintf("%s is on %s, which --limit excludes", g, g.Node), "a source on a node that is part of the run", "add that node to --limit")
	}
	return src, true, err
}

func (p *planning) fromClone() (origin, error) {
	src, known, err := p.source()
	if err != nil {
		return origin{}, err
	}
	if !known {
		return origin{
			how: fmt.Sprintf(" as a clone of guest %d", p.Clone), after: guestconf.Config{Kind: p.kind}.Clone(p.ID, p.name, ""),
			call: func(node string) (string, api.Call) { return node, api.Call{Params: url.Values{}} }, // it is planned again
		}, nil
	}
	full := p.Full || !src.Template
	o := origin{how: fmt.Sprintf(" as a %s clone of %s", map[bool]string{true: "full", false: "linked"}[full], src)}
	if o.only, err = p.judgeClone(src, full); err != nil {
		return o, err
	}
	if o.only != "" && p.astray(o.only) {
		o.how += ", which is made on " + o.only + " and migrated"
	}
	clone := src.config.Clone(p.ID, p.name, p.Storage)
	var refusals module.Refusals
	if o.edit, refusals = guestconf.Compare(clone, p.want, p.freshEnv()); len(refusals) > 0 {
		return o, refusals
	}
	o.after = clone.After(o.edit, p.ID)
	o.needs = needsOf(p.kind, withRaw(parameters(o.after.Next), o.after))
	o.needs.files = append(o.needs.files, needsOf(p.kind, parameters(o.edit.Set)).files...)
	o.needs.arch = p.cloneArchitecture(src)
	o.needs.proposal = p.proposeNew(map[bool]guestconf.Config{false: clone}[full], o.after, o.edit)
	params := url.Values{"newid": {strconv.Itoa(p.ID)}, "description": {withMark(clone.Next["description"], p.ID)}, "full": {"0"}}
	if p.kind == guest.CT { // Proxmox VE locks the source
		params.Set("hostname", p.name)
		o.holds = []string{guestID(src.ID)}
	} else {
		params.Set("name", p.name)
	}
	if full {
		params.Set("full", "1")
	}
	if p.Storage != "" {
		params.Set("storage", p.Storage)
	}
	o.call = func(node string) (string, api.Call) {
		if node != src.Node && o.only == "" {
			params.Set("target", node)
		}
		return src.Node, guestCall(http.MethodPost, src.Guest, params, "clone")
	}
	return o, nil
}

// unlinkable are the types of storages that have no linked clones.
var unlinkable = map[guest.Kind][]string{
	guest.VM: {"lvm", "iscsi", "iscsidirect", "nvmeof"},
	guest.CT: {"lvm", "dir", "nfs", "cifs"},
}

// withBases are the types of storages that link a clone only to a volume that was converted for a template.
var withBases = []string{"dir", "nfs", "cifs", "lvmthin", "zfspool", "rbd"}

// judgeClone refuses a clone that Proxmox VE cannot make. only is the source's node if the clone must be made there.
func (p *planning) judgeClone(src blueprint, full bool) (only string, err error) {
	switch {
	case src.Kind != p.kind:
		return "", p.refuse("the source is "+src.String(), "a source of the same guest type", "correct the \"clone\" argument")
	case !full && p.Storage != "":
		return "", p.refuse("a linked clone stays on the storages of its template", "a full clone if \"storage\" is set",
			"set full = true, or remove the \"storage\" argument")
	}
	if err := p.judgeLiveClone(src); err != nil {
		return "", err
	}
	_, changing := p.earlier.blueprints[src.ID]
	var local string
	for _, v := range src.Volumes {
		s, _, _ := p.storage(v.Storage)
		switch {
		case v.Unused || v.Detached:
		case v.Storage == "" && !v.CDROM:
			return "", p.refuse(fmt.Sprintf("%s of %s is the local path %s", v.Key, src, v.File), "a source that has only storage volumes", "remove the path from the source")
		case !full && !v.CDROM && slices.Contains(unlinkable[p.kind], s.Type):
			return "", p.refuse(fmt.Sprintf("storage %s (%s) does not support linked clones of %s", s.ID, s.Type, src), "a storage that supports linked clones", "set full = true")
		case !full && !changing && !v.CDROM && v.Key != "tpmstate0" && slices.Contains(withBases, s.Type) && !strings.HasPrefix(v.Name(), "base"):
			return "", p.refuse(fmt.Sprintf("%s of %s is not a base volume: %s", v.Key, src, v.File), "a template that supports linked clones",
				fmt.Sprintf("set full = true, or convert the disk of a VM: qm template %d --disk %s", src.ID, v.Key))
		case !storage.Shared(s) && (p.kind == guest.VM || p.Storage == ""):
			local = cmp.Or(local, v.Storage, v.File)
		}
	}
	if s, there, _ := p.storage(p.Storage); there && !storage.Shared(s) {
		local = p.Storage
	}
	switch {
	case local == "":
		return "", nil
	case !p.astray(src.Node):
		return src.Node, nil
	}
	return src.Node, p.judgeDetour(src, full, local)
}

// astray reports whether a clone that is made on a node has to migrate to the declared one.
func (l *lifecycle) astray(node string) bool {
	return l.Clone != 0 && l.Node != "" && string(l.Node) != node
}

// judgeDetour refuses a clone that cannot be made on its source's node and then migrate. local is what is not shared.
func (p *planning) judgeDetour(src blueprint, full bool, local string) error {
	saw, stay := fmt.Sprintf("%s is on %s, and %s is not shared", src, src.Node, local), fmt.Sprintf("set node = %q", src.Node)
	if !full {
		return p.refuse(saw, "a full clone if the target is another node", "set full = true, or "+stay)
	}
	tied := slices.ContainsFunc(src.Volumes, func(v guest.Volume) bool {
		s, _, _ := p.storage(v.Storage)
		return v.CDROM && !v.CloudInit && !storage.Shared(s)
	})
	if tied || len(src.Own()) > 0 {
		return p.refuse(saw, "a source without local CDs or devices if the target is another node", "remove the CD or device from the source, or "+stay)
	}
	if p.Storage == "" {
		return nil
	}
	return p.require(src.Node, p.lacksStorage(src.Node, p.Storage, map[guest.Kind]string{guest.VM: "images", guest.CT: "rootdir"}[p.kind]))
}
