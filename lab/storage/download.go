package storage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// The lab has no network. A URL yields a few bytes that begin as its ending promises, and that count as having the
// checksum which the caller names. Two words in a URL's path change that, and so does the host: see fetch.
const (
	missingWord = "not-found" // the server answers 404
	corruptWord = "corrupt"   // the checksum is another
)

const (
	downloadTime = 5 * time.Second
	qcow2Magic   = "QFI\xfb"
	// cloudImageSize is the size of the disk in every qcow2 image.
	cloudImageSize = 2 << 30
)

// packer is a compression program, with the ending and the first bytes of its files.
type packer struct{ program, ending, magic string }

var packers = []packer{{"gzip", ".gz", "\x1f\x8b"}, {"xz", ".xz", "\xfd7zXZ\x00"}, {"zstd", ".zst", "\x28\xb5\x2f\xfd"}, {"bzip2", ".bz2", "BZh"}}

// unpack is `PROGRAM -dc` as a filter, for the lab's downloads.
func (k packer) unpack(_ context.Context, p *machine.Proc) int {
	if !slices.Equal(p.Args(), []string{"-dc"}) {
		return p.Fail(2, "the lab simulates only -dc, on standard input")
	}
	packed, err := io.ReadAll(p.Stdin)
	plain, ok := bytes.CutPrefix(packed, []byte(k.magic))
	if err != nil || !ok {
		return p.Fail(1, "(stdin): File format not recognized")
	}
	p.Printf("%s", plain)
	return 0
}

// served is the file at a URL's path. A file *.img is a qcow2 image, as Ubuntu's are, unless it is compressed.
func served(name string) string {
	for _, k := range packers {
		if plain, ok := strings.CutSuffix(name, k.ending); ok {
			return k.magic + served(strings.Replace(plain, ".img", ".raw", 1))
		}
	}
	if ending := path.Ext(name); ending == ".qcow2" || ending == ".img" {
		header := binary.BigEndian.AppendUint64(append([]byte(qcow2Magic), make([]byte, 20)...), cloudImageSize)
		return string(header) + name + "\n"
	}
	return name + "\n"
}

var (
	unsafeInName = regexp.MustCompile(`[^a-zA-Z0-9_.-]`)
	endings      = map[string]*regexp.Regexp{
		"iso":    regexp.MustCompile(`(?i).\.(iso|img)$`),
		"vztmpl": regexp.MustCompile(`(?i).\.tar(\.(gz|xz|zst|bz2))?$`),
		"import": regexp.MustCompile(`^[ a-zA-Z0-9.+=_-]+\.(ova|ovf|qcow2|raw|vmdk)$`),
	}
)

// named reports whether a file's name suits a type of content.
func (n *Node) named(content, name string) bool {
	if content == "vztmpl" && !n.hasOCI() && strings.HasSuffix(name, ".tar") {
		return false
	}
	return endings[content] == nil || endings[content].MatchString(name)
}

func (n *Node) addDownloads() {
	for _, k := range packers {
		n.n.Machine().Register(k.program, k.unpack)
	}
	n.handle(pvetool.Route{
		Verb: "create", Path: "/nodes/{node}/storage/{storage}/download-url", Required: []string{"content", "filename", "url"},
		Options: map[string]pvetool.Option{
			"url": {}, "filename": {}, "content": {Check: pvetool.OneOf("iso", "vztmpl", "import")}, "verify-certificates": {Kind: pvetool.Bool},
			"checksum": {}, "checksum-algorithm": {Check: pvetool.OneOf("md5", "sha1", "sha224", "sha256", "sha384", "sha512")},
		},
		Do: n.downloadURL,
	})
	n.addPublishers()
}

func (n *Node) downloadURL(ctx context.Context, r pvetool.Request) (any, error) {
	from, err := url.Parse(r.Options.Values["url"])
	if err != nil || from.Scheme != "http" && from.Scheme != "https" {
		return nil, pvetool.Invalid("url", "value does not match the regex pattern")
	}
	return n.startDownload(ctx, r, "download", from, r.Options.Values["content"], r.Options.Values["filename"])
}

// startDownload runs the task that brings a file to a storage.
func (n *Node) startDownload(ctx context.Context, r pvetool.Request, kind string, from *url.URL, content, name string) (any, error) {
	v, values := r.Proc.View(), r.Options.Values
	s, err := readConfig(v).enabled(r.Path["storage"], n.name)
	if err != nil {
		return nil, err
	}
	name = unsafeInName.ReplaceAllString(path.Base(name), "_")
	switch {
	case s.Values["path"] == "":
		return nil, fmt.Errorf("can't upload to storage type '%s', not a file based storage!", s.Type) // Proxmox's words
	case !pvecfg.Holds(s, content):
		return nil, fmt.Errorf("storage '%s' is not configured for content-type '%s'", s.ID, content)
	case !n.named(content, name) || strings.HasSuffix(name, ".ovf"):
		return nil, pvetool.Invalid("filename", "wrong file extension")
	}
	if err := n.activate(ctx, v, s); err != nil {
		return nil, err
	}
	if err := mkdirs(v, subdir(s, content)); err != nil {
		return nil, err
	}
	upid, code := n.n.Tasks().Run(ctx, r.Proc, &pvetool.Task{Kind: kind, ID: name}, func(ctx context.Context, out io.Writer) error {
		return n.download(ctx, v, out, from, subdir(s, content)+"/"+name, values["checksum"])
	})
	if code == pvetool.ExitKilled {
		return nil, pvetool.ErrKilled
	}
	return upid, nil
}

// download is the worker. One that is killed leaves its temporary file.
func (n *Node) download(ctx context.Context, v *vfs.View, out io.Writer, from *url.URL, file, checksum string) error {
	fmt.Fprintf(out, "downloading %s to %s\n", from, file)
	data, own, missing := n.fetch(v, from)
	if have, err := v.ReadFile(file); err == nil {
		switch {
		case checksum == "":
			return fmt.Errorf("refusing to override existing file '%s'", file)
		case !bytes.Equal(have, data):
			return fmt.Errorf("checksum mismatch: got '%x' != expect '%s', aborting", sha256.Sum256(have), checksum)
		}
		fmt.Fprintln(out, "calculating checksum of existing file...OK, got correct file already, no need to download")
		return nil
	}
	fmt.Fprintf(out, "--%s--  %s\n", n.n.Machine().Now().Format(time.DateTime), strings.Replace(from.Redacted(), ":xxxxx@", ":*password*@", 1))
	if missing != nil {
		fmt.Fprintln(out, "HTTP request sent, awaiting response... 404 Not Found")
		return errors.New("download failed: exit code 8")
	}
	temporary := fmt.Sprintf("%s.tmp_dwnl.%d", file, machine.PID(ctx))
	if err := v.WriteFile(temporary, data, 0o644); err != nil {
		fmt.Fprintf(out, "%s: %s\n", temporary, machine.Reason(err))
		return errors.New("download failed: exit code 3")
	}
	if err := n.n.Phase(ctx, "storage:download", downloadTime); err != nil {
		return err
	}
	var err error
	switch {
	case checksum != "" && (strings.Contains(from.Path, corruptWord) || own && !sumOf(data, checksum)):
		err = fmt.Errorf("checksum mismatch: got '%x' != expect '%s'", sha256.Sum256(data), checksum)
	case strings.HasSuffix(file, ".qcow2") && !bytes.HasPrefix(data, []byte(qcow2Magic)):
		err = fmt.Errorf("failed to verify file: qemu-img: Could not open '%s': Image is not in qcow2 format", temporary)
	default:
		fmt.Fprintf(out, "download of '%s' to '%s' finished\n", from, file)
		return v.Rename(temporary, file)
	}
	return errors.Join(err, v.Remove(temporary))
}
