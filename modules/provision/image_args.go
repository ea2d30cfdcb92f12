package provision

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/schema"
	"github.com/pxrun/pxrun/internal/secret"
)

type imageArgs struct {
	Storage  string      `hcl:"storage" doc:"The storage that holds the file."`
	URL      secret.Text `hcl:"url,optional" doc:"Where the nodes download it from, by HTTP or HTTPS."`
	Source   schema.Path `hcl:"source,optional" doc:"A local file to upload."`
	Content  secret.Text `hcl:"content,optional" doc:"The text of a snippet; may be secret, and is then never shown."`
	Checksum string      `hcl:"checksum,optional" doc:"The checksum of the file at url or source, before it is unpacked: sha256:HEX or sha512:HEX. Required with url."`
	Name     string      `hcl:"name,optional" doc:"The file's name on the storage. By default it follows from url or source."`
	Type     string      `hcl:"type,optional" doc:"The content type. By default it follows from the name." oneof:"import iso vztmpl snippets"`
	Ensure   string      `hcl:"ensure,optional" doc:"Whether the file must exist." default:"present" oneof:"present absent"`
}

const snippets = "snippets"

var (
	checksumForm = lazy.Compile(`^(sha256:[0-9a-fA-F]{64}|sha512:[0-9a-fA-F]{128})$`)
	// unsafeInName is what Proxmox VE replaces in the name of a download.
	unsafeInName = lazy.Compile(`^[.-]|[^a-zA-Z0-9_.-]`)
	// unpackers are programs by the ending of their files. Every node has them.
	unpackers = map[string]string{".gz": "gzip", ".xz": "xz", ".zst": "zstd", ".bz2": "bzip2"}
)

// imageTypes are the content types, in the order in which a name is tried, with their default folders.
var imageTypes = []struct {
	name, folder, endings string
	form                  *lazy.Regexp
}{
	{"import", "import", ".qcow2, .raw, .vmdk or .ova", lazy.Compile(`.\.(qcow2|raw|vmdk|ova)$`)},
	{"iso", "template/iso", ".iso or .img", lazy.Compile(`(?i).\.(iso|img)$`)},
	{"vztmpl", "template/cache", ".tar.gz, .tar.xz, .tar.zst or .tar.bz2", lazy.Compile(`(?i).\.tar\.(gz|xz|zst|bz2)$`)},
	{snippets, snippets, "", lazy.Compile(`.`)},
}

// imageFile is a file of a storage.
type imageFile struct {
	storage, content, name string
	folder                 string // below the storage's path, by default
	unpacker               string // the program that unpacks its origin; "" if that is not compressed
}

func (f imageFile) volume() string { return f.storage + ":" + f.content + "/" + f.name }

// Validate checks what the tags cannot say.
func (a imageArgs) Validate() error {
	if err := storage.CheckID(a.Storage); err != nil {
		return schema.At("storage", err)
	}
	origins := 0
	for _, given := range []bool{a.URL.Given(), a.Source != "", a.Content.Given()} {
		if given {
			origins++
		}
	}
	needed := a.Ensure != "absent"
	switch {
	case origins > 1 || origins == 0 && needed:
		return errors.New("give exactly one of url, source and content")
	case a.URL.Given() && a.address() == nil:
		return schema.At("url", errors.New("write https://HOST/PATH or http://HOST/PATH, with special characters escaped"))
	case a.URL.Given() && a.Checksum == "" && needed:
		return schema.At("url", errors.New(`a download needs checksum = "sha256:HEX" or "sha512:HEX", from the publisher's list`))
	case a.Checksum != "" && !checksumForm.MatchString(a.Checksum):
		return schema.At("checksum", errors.New("write sha256: and 64 hexadecimal digits, or sha512: and 128"))
	}
	f, err := a.file()
	switch {
	case err != nil:
		return err
	case a.URL.Given() && f.content == snippets:
		return schema.At("url", fmt.Errorf("%s is not named like a disk image, an ISO or a container template, and Proxmox VE "+
			"downloads no snippets: set name with the right ending, or use source", f.name))
	case a.Content.Given() && f.content != snippets:
		return schema.At("content", fmt.Errorf("only a snippet has content, and %s is of type %s: use url or source", f.name, f.content))
	}
	return nil
}

// address is the URL; nil if there is no usable one.
func (a imageArgs) address() *url.URL {
	u, err := url.Parse(a.URL.Reveal())
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	return u
}

// originName is the last part of url or source; "" if there is none.
func (a imageArgs) originName() string {
	name := filepath.ToSlash(string(a.Source))
	if u := a.address(); u != nil {
		name = u.Path
	}
	_, name = path.Split(name)
	return name
}

// file derives the name and the type.
func (a imageArgs) file() (imageFile, error) {
	origin := a.originName()
	unpacker := unpackers[path.Ext(origin)]
	f := imageFile{storage: a.Storage, name: cmp.Or(a.Name, a.defaultName(origin, unpacker != ""))}
	switch safe := unsafeInName.ReplaceAllString(f.name, "_"); {
	case f.name == "":
		return f, schema.At("name", errors.New("set name: it does not follow from the other arguments"))
	case f.name != safe:
		return f, schema.At("name", fmt.Errorf("use letters, digits, dots, _ and -, and begin with no dot or -: name = %q", safe))
	case len(f.name) > 180:
		return f, schema.At("name", errors.New("set a name of at most 180 characters"))
	case a.Type == "" && path.Ext(f.name) == ".img":
		return f, schema.At("name", errors.New(`a disk image must end in .qcow2 or .raw, as its format is; for a CD, set type = "iso"`))
	}
	for _, kind := range imageTypes {
		fits := kind.form.MatchString(f.name)
		if kind.name == a.Type && !fits {
			return f, schema.At("type", fmt.Errorf("%s does not end in %s: set another name", f.name, kind.endings))
		}
		if fits && cmp.Or(a.Type, kind.name) == kind.name {
			f.content, f.folder = kind.name, kind.folder
			break
		}
	}
	if f.content == "import" || f.content == "iso" {
		f.unpacker = unpacker
	}
	return f, nil
}

// defaultName is the origin's name as Proxmox VE accepts it. By custom a file *.img is a qcow2 image, as Ubuntu's are,
// and a compressed one is raw. The format is checked before the file gets the name.
func (a imageArgs) defaultName(origin string, packed bool) string {
	name := unsafeInName.ReplaceAllString(origin, "_")
	format := ".qcow2"
	if plain := strings.TrimSuffix(name, path.Ext(name)); packed && path.Ext(plain) != ".tar" && a.Type != snippets {
		name, format = plain, ".raw"
	}
	if stem, ok := strings.CutSuffix(name, ".img"); ok && cmp.Or(a.Type, "import") == "import" {
		return stem + format
	}
	return name
}
