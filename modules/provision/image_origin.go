package provision

import (
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/secret"
)

const (
	// snippetLimit is what Proxmox VE reads of a VM's snippets in all.
	snippetLimit = 3 << 20
	// slowToHash is the size from which a plan advises to state a source's checksum.
	slowToHash = 64 << 20
)

// imageOrigin is where a file comes from.
type imageOrigin struct {
	url      *url.URL
	source   string
	text     secret.Text // of a snippet
	checksum string      // ALGORITHM:HEX, in lower case
	shown    string      // the URL without credentials, or the source's name
	hidden   bool        // the URL may hold a password or a token

	reference string   // of an OCI image
	list      *url.URL // of the publisher's checksums
	pin       string   // the file that keeps the digest of a download without a checksum
	// unlisted is why pveam's index does not give a template. update renews the index, if that may help.
	unlisted error
	update   *module.Change
}

// remote is the origin of a file that has a url.
func (a imageArgs) remote() imageOrigin {
	if ref := a.reference(); ref != "" { // two pulls of an image give different archives, so its stamp has the reference
		return imageOrigin{reference: ref, shown: "docker://" + ref, checksum: "oci:" + ref}
	}
	o := imageOrigin{url: a.address(), checksum: a.digest(), list: a.list(), shown: shownURL(a.address())}
	o.hidden = a.URL.Sensitive() || o.url.User != nil || o.url.RawQuery != ""
	if a.Checksum == noChecksum {
		o.pin = "/etc/pve/priv/pxrun-image-" + a.key("")
	}
	return o
}

// origin reads what is local of the file's origin.
func (a imageArgs) origin(t module.Target, f imageFile) (imageOrigin, error) {
	if a.URL.Given() {
		return a.remote(), nil
	}
	o := imageOrigin{source: string(a.Source), text: a.Content, checksum: a.digest(), shown: a.originName()}
	if o.source != "" {
		if err := o.readSource(t, f); err != nil {
			return o, fmt.Errorf("source: %w", err)
		}
	}
	if f.content != snippets {
		return o, nil
	}
	text := []byte(o.text.Reveal())
	sum := fmt.Sprintf("sha256:%x", sha256.Sum256(text))
	if o.checksum != "" && o.checksum != sum && o.checksum != fmt.Sprintf("sha512:%x", sha512.Sum512(text)) {
		return o, fmt.Errorf("the snippet %s does not match its checksum: correct or remove the checksum argument", f.name)
	}
	plain, err := unixText(text)
	if err != nil {
		return o, fmt.Errorf("the snippet %s: %w", f.name, err)
	}
	if o.text.Sensitive() {
		o.text = secret.Hidden(plain)
	} else {
		o.text = secret.Plain(plain)
	}
	o.checksum = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(plain)))
	return o, nil
}

// unixText removes what editors of Windows add and what keeps cloud-init or the kernel from recognising a first line: UTF-16,
// a byte order mark, and the carriage returns of a script.
func unixText(raw []byte) (string, error) {
	decoded, err := input.Decode(raw)
	if err != nil {
		return "", err
	}
	text := string(decoded)
	if first, _, _ := strings.Cut(text, "\n"); strings.HasPrefix(first, "#!") && strings.HasSuffix(first, "\r") {
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	return text, nil
}

func (o *imageOrigin) readSource(t module.Target, f imageFile) error {
	info, err := os.Stat(o.source)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", o.source)
	case f.content == snippets && info.Size() > snippetLimit:
		return fmt.Errorf("%s is too large for a snippet: if it is an image, set \"name\" to a file name with the extension of the image format", o.source)
	case f.content == snippets:
		text, err := os.ReadFile(o.source)
		o.text = secret.Plain(string(text))
		return err
	case o.checksum != "":
		return nil
	}
	file, err := os.Open(o.source)
	if err != nil {
		return err
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return err
	}
	o.checksum = fmt.Sprintf("sha256:%x", sum.Sum(nil))
	if info.Size() > slowToHash {
		t.Warn("", fmt.Sprintf("every plan reads all of %s. To avoid that, set checksum = %q", o.shown, o.checksum))
	}
	return nil
}
