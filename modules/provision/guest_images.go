package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// ostemplate stands for a container's image among the slots.
const ostemplate = "ostemplate"

// download is an image that a guest's task fetches itself, with the mechanism of the module image.
type download struct {
	imageArgs
	cdrom bool
	// The rest is set by the plan. ref is what the guest's config or its creation calls the file.
	store  imageStore
	origin imageOrigin
	ref    string
}

// diskEnding matches the disk images that Proxmox VE can tell apart by their content.
var diskEnding = lazy.Compile(`\.(qcow2?|raw|vmdk|img)$`)

// amongISOs matches a disk image that is kept as an ISO image, as was the custom before the content type import.
var amongISOs = lazy.Compile(`^[\w.-]+:iso/[^/,\n]+\.img$`)

// keptImage is such an image of a disk. The plan finds its path.
type keptImage struct{ slot, volume, path string }

// addDownload declares the image of a slot, if it must be fetched. It returns a volume ID that stands for it until the plan
// has chosen the storage. at is the path of its block in the arguments.
func (l *lifecycle) addDownload(at, slot, content, image string, from guestconf.Download) (string, error) {
	a := imageArgs{Storage: cmp.Or(from.ImageStorage, "local"), URL: secret.Plain(image), Checksum: from.Checksum, Type: content}
	origin := unsafeInName.ReplaceAllString(a.originName(), "_")
	if unpackers[path.Ext(origin)] != "" && content != "vztmpl" {
		origin = strings.TrimSuffix(origin, path.Ext(origin))
	}
	ending := cmp.Or(tarEnding.FindString(origin), path.Ext(origin))
	stem := strings.TrimSuffix(origin, ending)
	standIn := "local:" + content + "/download"
	switch {
	case slot == ostemplate && templateName.MatchString(image):
		a.URL, a.Template = secret.Text{}, image
	case !strings.Contains(image, "://") && (slot != ostemplate || a.reference() == ""):
		if from != (guestconf.Download{}) {
			return image, schema.At(at+"image", errors.New("checksum and image_storage apply only to an image that is downloaded. Remove these arguments"))
		}
		if content == "import" && amongISOs.MatchString(image) {
			l.kept = append(l.kept, keptImage{slot: slot, volume: image})
			return standIn + path.Base(image), nil
		}
		return image, nil
	case content == "iso":
		ending = ".iso"
	case content == "import" && !diskEnding.MatchString(origin), content == "vztmpl" && !tarEnding.MatchString(origin):
		return standIn, schema.At(at+"image", errors.New("the URL must have the file extension of a disk image (.qcow2, .raw, .vmdk or .img, optionally "+
			"compressed) or of a container's tar archive. For other URLs, use an \"image\" task and set its \"name\" argument"))
	case ending == ".img" || ending == ".qcow":
		a.Type, ending = "iso", ".img"
	}
	if a.Template == "" { // two URLs often end alike
		a.Name = fmt.Sprintf("%.120s-%.8s%s", cmp.Or(stem, "image"), a.key(a.digest()), ending)
	}
	if err := a.Validate(); err != nil {
		return standIn, schema.At(at+"image", cmp.Or(errors.Unwrap(err), err)) // without the path among the image's arguments
	}
	if l.downloads == nil {
		l.downloads = map[string]*download{}
	}
	a.Storage = from.ImageStorage
	l.downloads[slot] = &download{imageArgs: a, cdrom: content == "iso"}
	return standIn + a.Name, nil
}

// storeFor chooses the storage of a download: a shared one before local before any other, among those of all nodes.
func (p *planning) storeFor(given, content string) (store imageStore, fits bool) {
	names := slices.Collect(maps.Keys(p.earlier.storages))
	for _, s := range p.Storages {
		names = append(names, s.ID)
	}
	slices.Sort(names)
	if names = append([]string{"local"}, names...); given != "" {
		names = []string{given}
	}
	for i, name := range names {
		s, there, planned := p.storage(name)
		_, old := config.FindSection(p.Storages, name)
		one := imageStore{Section: s, exists: there, fresh: !old}
		if one.ID = name; planned {
			one.forecast = "an earlier task sets up storage " + name
		}
		takes := one.refuse(imageFile{content: content}) == nil && (given != "" || len(storage.NodesOf(s, p.nodes)) == len(p.nodes))
		if i == 0 || takes && (!fits || storage.Shared(s) && !storage.Shared(store.Section)) {
			store, fits = one, takes
		}
	}
	return store, fits
}

// locateDownloads gives each download its place, and puts that into the declared config.
func (p *planning) locateDownloads() error {
	for i, k := range p.kept {
		id, name, _ := strings.Cut(k.volume, ":iso/")
		store, _ := p.storeFor(id, "iso") // lacksFile refuses one that does not fit
		f, err := imageArgs{Storage: id, Name: name, Type: "iso"}.file()
		if err != nil {
			return err
		}
		p.kept[i].path = path.Join("/", store.place(f, "").path())
		p.want = p.want.WithImage(k.slot, p.kept[i].path)
	}
	g, there := p.Guest(p.ID)
	for slot, d := range p.downloads {
		given := d.Storage
		for _, v := range g.Volumes {
			if d.cdrom && v.Key == slot && v.File == v.Storage+":iso/"+d.Name {
				given = cmp.Or(given, v.Storage) // a storage that was added since does not change the guest
			}
		}
		var fits bool
		if d.store, fits = p.storeFor(given, d.Type); !fits && d.Type == "import" {
			d.Type, d.Name = "iso", d.Name+".img"
			d.store, _ = p.storeFor(given, d.Type)
		}
		d.Storage = d.store.ID
		var err error
		switch {
		case slot == ostemplate && (p.comparing || p.Ensure == "absent" || there && !creationLock(g)):
			delete(p.downloads, slot)
			continue
		case d.Template == "":
			d.origin = d.remote()
		default:
			node := p.nodes[max(slices.IndexFunc(p.nodes, func(n string) bool { return p.t.Selected(n) && !p.offline(n) }), 0)]
			d.origin, err = d.lookUp(p.ctx, p.t, cmp.Or(string(p.Node), node))
		}
		f, wrong := d.file()
		if err := cmp.Or(err, wrong); err != nil {
			return err
		}
		// Proxmox VE copies a disk from among the ISO images only by its path. It then finds out the format itself.
		if d.ref = f.volume(); d.Type == "iso" && !d.cdrom {
			d.ref = d.store.place(f, "").path()
		}
		if slot == ostemplate {
			p.image = d.ref
		} else {
			p.want = p.want.WithImage(slot, d.ref)
		}
	}
	return nil
}

// keptAt is the volume of the kept image at a path; "" if there is none.
func (p *planning) keptAt(file string) string {
	return lists.First(p.kept, func(k keptImage) bool { return k.path == file }).volume
}

// Fetches reports whether the task itself provides a file, or asks a storage for it.
func (p *planning) Fetches(ref string) bool {
	return p.keptAt(ref) != "" ||
		slices.ContainsFunc(slices.Collect(maps.Values(p.downloads)), func(d *download) bool { return d.ref == ref })
}

// planDownloads fetches what an edit needs on a node, and what a start needs. A digest from a publisher's list becomes
// a field of the edit: whichever of several guests comes to fetch the file then keeps to it.
func (p *planning) planDownloads(node string, edit *guestconf.Edit, starts bool) (changes []module.Change, err error) {
	for _, slot := range slices.Sorted(maps.Keys(p.downloads)) {
		d := p.downloads[slot]
		set := strings.Contains(edit.Set[slot], d.ref) || slot == ostemplate
		if !set && (!d.cdrom || !starts) {
			continue
		}
		more, err := p.planDownload(node, d, slot+".checksum")
		if err != nil {
			return nil, err
		}
		if d.origin.list != nil && d.origin.checksum != "" && set {
			edit.Fields = append(edit.Fields, guestconf.Field{Name: slot + ".checksum", After: d.origin.checksum, When: guestconf.Now})
		}
		for _, c := range more {
			p.forecast = cmp.Or(p.forecast, c.Predicted)
			if p.earlier.makes(c.ID) {
				p.forecast = cmp.Or(p.forecast, d.origin.shown+" is created by an earlier task")
			} else if !slices.ContainsFunc(changes, func(other module.Change) bool { return other.ID == c.ID }) {
				c.Group = ""
				changes = append(changes, c)
			}
		}
	}
	if len(changes) > 0 && len(edit.Resize) > 0 { // only then can the plan tell whether an image fits into its disk
		changes[len(changes)-1].Invalidates = func() bool { return true }
	}
	return changes, nil
}

func (p *planning) planDownload(node string, d *download, field string) ([]module.Change, error) {
	f, _ := d.file() // locateDownloads has checked it
	if l := p.lacksStorage(node, f.storage, f.content); l.Saw != "" && l.coming == "" || d.store.root() == "" {
		l.Saw = cmp.Or(l.Saw, "storage "+f.storage+" is not a file-based storage")
		l.Fix, l.coming = "set image_storage to a storage on the node that allows the content type "+f.content, p.whyComing(l)
		return nil, p.require(node, l)
	}
	plan := imagePlan{imageFile: f, reader: p.From, forecast: d.store.forecast, places: []imagePlace{d.store.place(f, node)}}
	var err error
	if plan.copies, err = readCopies(p.ctx, p.t, d.store, plan.places); err != nil {
		return nil, err
	}
	if plan.copies[0].exists && (d.cdrom || d.Template != "") { // other guests may have the CD in their drive
		return nil, nil
	}
	if err := d.origin.settle(p.ctx, p.t, node, field); err != nil {
		return nil, err
	}
	return plan.provide(p.ctx, p.t, d.origin)
}
