package provision

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// imageTimeout bounds a download, and the hashing and unpacking of a file.
const imageTimeout = 6 * time.Hour

// imageHead begins every script that writes. A file is prepared under hidden names that start with $stem, and gets its own
// name when it is whole and checked.
var imageHead = safefile.Script("write a file of a storage", `set -eu
mount=$1 dir=$2 file=$3 stamp=$4 stem=$5; shift 5
fail() { echo "$*" >&2; exit 1; }
tidy() { rm -f -- "$dir/$stem"* "$dir/.$stem"*; }
sum() { out=$("${1%%:*}sum" <"$2") || exit 1; echo "${1%%:*}:${out%% *}"; }
[ -z "$mount" ] || mountpoint -q "$mount" || fail "$mount is not mounted"
mounted "$dir"
`)

// adoptScript stamps a file that has the checksum $1.
const adoptScript = `was=$(stat -L -c '%s %Y' "$file")
got=$(sum "$1" "$file")
if [ "$got" = "$1" ]; then tidy; echo "$1 $was" >"$stamp"; echo same; fi`

//go:embed image_finish.sh
var finishScript string

// stem begins the names of the place's temporary files, and of no other's.
func (p imagePlace) stem() string { return fmt.Sprintf(".pxrun-%.6x", sha256.Sum256([]byte(p.name))) }

func (p imagePlace) run(ctx context.Context, t module.Target, what, script string, args ...string) (string, error) {
	r, err := members.Run(ctx, t, p.node, what+" "+p.volume(), transport.Command{
		Script: imageHead + script, Argv: append([]string{p.mount, p.dir, p.path(), p.stamp(), p.stem()}, args...), Timeout: imageTimeout,
	})
	return strings.TrimSpace(string(r.Stdout)), err
}

// prepare makes the folder, and removes what a run that was killed has left.
func (p imagePlace) prepare(ctx context.Context, t module.Target) error {
	_, err := p.run(ctx, t, "prepare", `mkdir -p -- "$dir"; tidy`)
	return err
}

func (p imagePlace) delete(ctx context.Context, t module.Target) error {
	_, err := p.run(ctx, t, "remove", `tidy; rm -f -- "$stamp" "$file"`)
	return err
}

// adopt hashes a file that pxrun has not put there, and reports whether it is the wanted one.
func (p imagePlace) adopt(ctx context.Context, t module.Target, checksum string) (bool, error) {
	out, err := p.run(ctx, t, "verify", adoptScript, checksum)
	return out == "same", err
}

// write writes a snippet. One that begins with #! is executable, as a hook script must be.
func (p imagePlace) write(ctx context.Context, t module.Target, text secret.Text) error {
	var mode fs.FileMode // that of the old file
	confidential := text.Sensitive() || secret.HasKey(text.Reveal()) || t.Output().Sensitive()
	switch script := strings.HasPrefix(text.Reveal(), "#!"); {
	case script && confidential:
		mode = 0o700
	case script:
		mode = 0o755
	case confidential:
		mode = 0o600
	}
	if err := p.prepare(ctx, t); err != nil {
		return err
	}
	return p.put(ctx, t, transport.File{
		Path: p.path(), Mode: mode, Content: strings.NewReader(text.Reveal()), Size: int64(len(text.Reveal())), Secret: text.Sensitive(),
	})
}

func (p imagePlace) put(ctx context.Context, t module.Target, f transport.File) error {
	conn, err := t.Conn(ctx, p.node)
	if err != nil {
		return err
	}
	return conn.Put(ctx, f)
}

// provided reports whether another task of the run has fetched the file since it was planned.
func (p imagePlace) provided(ctx context.Context, t module.Target, o imageOrigin) (bool, error) {
	have, err := p.read(ctx, t)
	if err == nil && o.pin != "" {
		err = o.settle(ctx, t, p.node, "")
	}
	return have.is(o.checksum), module.Untouched(err)
}

// fetch downloads or uploads the file. An existing one stays until the new one is whole.
func (p imagePlace) fetch(ctx context.Context, t module.Target, o imageOrigin) error {
	if err := p.prepare(ctx, t); err != nil {
		return err
	}
	part := p.stem() + "-" + p.name
	if p.content == "import" && (p.unpacker != "" || strings.HasSuffix(part, ".qcow2")) {
		part += ".raw" // Proxmox VE then takes any bytes; it checks the image again when a disk is made from it
	}
	how, transfer := "upload", p.upload
	if o.url != nil {
		how, transfer = "download", p.download
	} else if o.reference != "" {
		how, transfer = "pull", p.pull
	}
	err := module.Untouched(transfer(ctx, t, o, part))
	if err == nil {
		_, err = p.run(ctx, t, how, finishScript, part, o.checksum, how, p.unpacker, o.pin, o.shown)
	}
	if err == nil {
		return nil
	}
	// A download that still runs loses its file by this, and so leaves nothing either.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), imageReadSeconds*time.Second)
	defer cancel()
	if _, failed := p.run(ctx, t, "clean up after", "tidy"); failed != nil {
		t.Warn(p.node, fmt.Sprintf("the temporary files %s/%s* may remain; the next apply removes them", p.dir, p.stem()))
	}
	return err
}

func (p imagePlace) download(ctx context.Context, t module.Target, o imageOrigin, part string) error {
	call := api.Call{
		Method: http.MethodPost, Path: api.Join("/nodes", p.node, "storage", p.storage, "download-url"), Timeout: imageTimeout,
		Params: url.Values{"content": {p.content}, "filename": {part}},
	}
	if algorithm, sum, _ := strings.Cut(o.checksum, ":"); o.pin == "" { // finishScript compares with a pin
		call.Params["checksum"], call.Params["checksum-algorithm"] = []string{sum}, []string{algorithm}
	}
	if o.hidden {
		call.Secrets = map[string][]secret.String{"url": {secret.New(o.url.String())}}
	} else {
		call.Params.Set("url", o.url.String())
	}
	err := members.Call(ctx, t, p.node, call, nil)
	if failed, ok := errors.AsType[*api.Error](err); ok {
		said := urlInLog.ReplaceAllString(failed.Message, "$1$2")
		if o.list != nil && strings.Contains(said, "checksum mismatch") {
			said += "; the publisher may have replaced the file after the plan was created: run pxrun apply again"
		}
		return fmt.Errorf("%s: download %s: %s", p.node, o.shown, said)
	}
	return err
}

func (p imagePlace) pull(ctx context.Context, t module.Target, o imageOrigin, part string) error {
	return members.Call(ctx, t, p.node, api.Call{
		Method: http.MethodPost, Path: api.Join("/nodes", p.node, "storage", p.storage, "oci-registry-pull"), Timeout: imageTimeout,
		Params: url.Values{"reference": {o.reference}, "filename": {strings.TrimSuffix(part, ".tar")}},
	}, nil)
}

// urlInLog matches a URL as wget logs it, also after a redirection. The groups leave out its login and its query.
var urlInLog = lazy.Compile(`(https?://)(?:[^/\s]*@)?([^?\s]*)(?:\?\S*)?`)

func (p imagePlace) upload(ctx context.Context, t module.Target, o imageOrigin, part string) error {
	file, err := os.Open(o.source)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err == nil {
		err = p.put(ctx, t, transport.File{Path: p.dir + "/" + part, Content: file, Size: info.Size()})
	}
	return errors.Join(err, file.Close())
}
