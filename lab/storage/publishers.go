package storage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

const (
	// webRoot is what a node's own address 127.0.0.1 serves, on any port.
	webRoot = "/var/www/html"
	// indexFile is what pveam update writes. Here it has only the names of the files.
	indexFile = "/var/lib/pve-manager/apl-info/download.proxmox.com"
	// siteTemplates has the names that a site uses. The lab cannot know whether they are published, and takes them to be.
	siteTemplates = "/var/lib/pve-manager/apl-info/site"

	shipped   = "debian-12-standard_12.7-1_amd64.tar.zst ubuntu-24.04-standard_24.04-2_amd64.tar.zst"
	published = "debian-12-standard_12.12-1_amd64.tar.zst debian-13-standard_13.1-2_amd64.tar.zst " +
		"ubuntu-24.04-standard_24.04-2_amd64.tar.zst alpine-3.22-default_20250617_amd64.tar.xz"
)

// fetch answers a URL. own says that it is a real file of the node; anything else is made up, and recorded as not tried.
func (n *Node) fetch(v *vfs.View, from *url.URL) (data []byte, own bool, err error) {
	if from.Hostname() == "127.0.0.1" {
		data, err = v.ReadFile(webRoot + from.Path)
		return data, true, err
	}
	if strings.Contains(from.Path, missingWord) {
		return nil, false, fs.ErrNotExist
	}
	n.n.Machine().NotTried("the download of " + from.Scheme + "://" + from.Host + from.Path)
	return []byte(served(from.Path)), false, nil
}

func sumOf(data []byte, checksum string) bool {
	return checksum == fmt.Sprintf("%x", sha256.Sum256(data)) || checksum == fmt.Sprintf("%x", sha512.Sum512(data))
}

// wget looks for a file with --spider, or prints a list of checksums. A made-up list has the files that were looked for.
func (n *Node) wget(_ context.Context, p *machine.Proc) int {
	address := p.Argv[len(p.Argv)-1]
	if address == "-" { // after -i
		input, _ := p.ReadInput("-") // without a URL, it finds nothing
		address = strings.TrimSpace(string(input))
	}
	from, err := url.Parse(address)
	spider := slices.Contains(p.Args(), "--spider")
	if err != nil || !spider && !slices.Contains(p.Args(), "-O-") || !slices.Contains(p.Args(), "--no-hsts") {
		return p.Fail(2, "this call is not simulated")
	}
	data, own, err := n.fetch(p.View(), from)
	if err != nil {
		return p.Fail(8, "HTTP/1.1 404 Not Found")
	}
	n.w.mu.Lock()
	if spider && !own && !slices.Contains(n.asked, from.Path) {
		n.asked = append(n.asked, from.Path)
	}
	asked := n.asked
	n.w.mu.Unlock()
	switch {
	case spider:
	case own:
		p.Printf("%s", data)
	default:
		for _, file := range asked {
			p.Printf("%x  %s\n", sha256.Sum256([]byte(path.Base(file))), path.Base(file))
		}
	}
	return 0
}

func (n *Node) hasOCI() bool { return n.n.Release().Has("libpve-storage-perl", "9.0.18") }

func (n *Node) addPublishers() {
	m := n.n.Machine()
	m.Register("wget", n.wget)
	m.Register("/usr/bin/pveam", pveam)
	n.get("/nodes/{node}/aplinfo", nil, n.aplinfo)
	if !n.hasOCI() {
		return
	}
	m.Register("/usr/bin/skopeo", func(_ context.Context, p *machine.Proc) int { return p.Fail(2, "it is not simulated") })
	n.handle(pvetool.Route{
		Verb: "create", Path: "/nodes/{node}/storage/{storage}/oci-registry-pull", Required: []string{"reference"},
		Options: map[string]pvetool.Option{"reference": {}, "filename": {}},
		Do: func(ctx context.Context, r pvetool.Request) (any, error) {
			reference := r.Options.Values["reference"]
			if !strings.Contains(path.Base(reference), ":") {
				return nil, pvetool.Invalid("reference", "value does not match the regex pattern")
			}
			from := &url.URL{Scheme: "docker", Path: reference}
			return n.startDownload(ctx, r, "ociregistrypull", from, "vztmpl", cmp.Or(r.Options.Values["filename"], reference)+".tar")
		},
	})
}

func pveam(_ context.Context, p *machine.Proc) int {
	if !slices.Equal(p.Args(), []string{"update"}) {
		return p.Fail(2, "the lab simulates only pveam update")
	}
	v := p.View()
	if err := errors.Join(mkdirs(v, path.Dir(indexFile)), v.WriteFile(indexFile, []byte(published), 0o644),
		v.WriteFile("/var/log/pveam.log", []byte("update successful\n"), 0o644)); err != nil {
		return p.Fail(1, "%v", err)
	}
	p.Println("update successful")
	return 0
}

func (n *Node) aplinfo(_ context.Context, r pvetool.Request) (any, error) {
	index, _ := r.Proc.View().ReadFile(indexFile) // without it, the node has the index of its packages
	site, _ := r.Proc.View().ReadFile(siteTemplates)
	var entries []map[string]string
	seen := map[string]bool{}
	for i, name := range strings.Fields(string(site) + " " + cmp.Or(string(index), shipped)) {
		short, _, versioned := strings.Cut(name, "_")
		if seen[name] || seen[short] && i >= len(strings.Fields(string(site))) {
			continue
		}
		if !versioned {
			name += "_0-lab_amd64.tar.zst"
		}
		seen[name], seen[short] = true, true
		file := "/images/system/" + name
		entries = append(entries, map[string]string{
			"template": name, "package": short, "architecture": "amd64", "type": "lxc",
			"location": "http://download.proxmox.com" + file, "sha512sum": fmt.Sprintf("%x", sha512.Sum512([]byte(served(file)))),
		})
	}
	return entries, nil
}
