package provision

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

const isoURL = `url = "https://example.test/a.iso"; `

var (
	noImage  = canned.All(idle, canned.Missing("file"), canned.Missing("sum"))
	hasImage = canned.Read("file", "9 1")
)

func imageUsers(lines string) canned.Fact { return canned.Says(`grep -HF`, lines) }

var inADrive = imageUsers("/etc/pve/nodes/pve1/qemu-server/200.conf:ide2: local:iso/a.iso,media=cdrom\n")

func TestTheArgumentsOfAnImage(t *testing.T) {
	const download = isoURL + `checksum = "none"; `
	canned.Table{
		"no origin":        {Invalid: "exactly one of"},
		"two origins":      {Args: download + `content = "a"`, Invalid: "exactly one of"},
		"another protocol": {Args: `url = "ftp://example.test/a.iso"`, Invalid: "use https://"},
		"no template":      {Args: `template = "a b"`, Invalid: "a name from the output of pveam"},
		"a template with a checksum": {
			Args:    `template = "a"; checksum = "1"`,
			Invalid: "remove the \"checksum",
		},
		"a template with a name": {
			Args:    `template = "a"; name = "b.tar"`,
			Invalid: "keeps the name",
		},
		"no checksum": {Args: isoURL, Invalid: "needs checksum"},
		"a short checksum": {
			Args:    isoURL + `checksum = "sha256:ab"`,
			Invalid: "not a valid digest",
		},
		"another algorithm": {Args: isoURL + `checksum = "md5:ab"`, Invalid: "use sha256:"},
		"an OCI image as a CD": {
			Args:    `url = "docker://nginx:1"; name = "a.iso"`,
			Invalid: "must end in .tar",
		},
		"a downloaded snippet": {
			Args:    download + `name = "a.yml"`,
			Invalid: "cannot download snippets",
		},
		"a CD with content":  {Args: `content = "a"; name = "a.iso"`, Invalid: "only for snippets"},
		"no name":            {Args: `content = "a"`, Invalid: `set the "name" argument`},
		"a path as its name": {Args: download + `name = "../a.iso"`, Invalid: "use only letters"},
		"a long name": {
			Args:    download + `name = "` + strings.Repeat("a", 177) + `.iso"`,
			Invalid: "at most 180",
		},
		"an unclear ending": {Args: download + `name = "a.img"`, Invalid: "must end in .qcow2"},
		"another type":      {Args: download + `type = "vztmpl"`, Invalid: "does not end in"},
	}.Run(t, imageModule(), `storage = "local"`)
}

func TestAnImageNeedsAStorage(t *testing.T) {
	const local, nas = `storage = "local"`, `storage = "nas"`
	nasWith := func(option string) canned.Fact { return moreStorage("\ndir: nas\n\tpath /nas\n\t" + option) }
	canned.Table{
		"it has one":        {Args: local, Does: "download-url.*--checksum." + sumA},
		"no valid name":     {Args: `storage = "a b"`, Invalid: "storage"},
		"none":              {Args: nas, Refused: "there is no storage nas"},
		"one without files": {Args: `storage = "thin"`, Refused: "is not file-based"},
		"a disabled one":    {Args: nas, Given: nasWith("disable"), Refused: "is disabled"},
		"one for other content": {
			Args:    nas,
			Given:   nasWith("content backup"),
			Refused: "allows only this content: backup",
		},
		"one outside the limit": {
			Args:    nas,
			Given:   canned.All(nasWith("content iso\n\tnodes pve2"), canned.Limit("pve1")),
			Refused: "is available only on pve2",
		},
		"one that is not mounted": {
			Args:    local,
			Given:   canned.All(canned.Missing("mount"), canned.Fails(`pvesm status`, "not online")),
			Refused: "the storage is not mounted.*not online",
		},
		"one that hangs": {
			Args:    local,
			Given:   canned.ReadExits("mount", 124, ""),
			Refused: storage.ErrHangs.Error(),
		},
		"one that cannot be read": {
			Args:    local,
			Given:   canned.Unread("file"),
			Refused: "Input/output error",
		},
		"no list of storages": {
			Args:   local,
			Given:  canned.Unread("storages"),
			Broken: "reading storages failed",
		},
		"the file is there": {
			Args:  local,
			Given: canned.All(hasImage, canned.Read("sum", "sha256:"+sumA+" 9 1")),
			Plans: canned.Nothing,
		},
		"it has changed since its stamp": {
			Args:  local,
			Given: canned.All(hasImage, canned.Read("sum", "sha256:"+sumA+" 9 0")),
			Plans: "verify",
		},
		"a file with the right content stays": {
			Args:  local,
			Given: canned.All(hasImage, canned.Says(`echo same`, "same")),
			Never: "download-url",
		},
		"a failed download hides its login": {
			Args:  local,
			Given: canned.Fails(`download-url`, "https://ann:pw@example.test/a.iso?token failed"),
			Fails: ": https://example.test/a.iso failed",
		},
	}.Run(t, imageModule(), isoURL+`checksum = "sha256:`+sumA+`"`, noImage)
}

func TestADownloadNeedsItsChecksum(t *testing.T) {
	const listed, pinned = `checksum = "https://example.test/SUMS"`, `checksum = "none"`
	canned.Table{
		"it is listed": {Args: listed, Plans: sumA},
		"it is not": {
			Args:    listed,
			Given:   canned.Says(`wget`, sumA+"  b.iso"),
			Refused: "does not contain a.iso",
		},
		"no such file": {Args: listed, Given: canned.Exits(`wget`, 4, "", ""), Refused: "404"},
		"half a list": {
			Args:    listed,
			Given:   canned.Exits(`wget`, 0, sumA+"  a.iso", "wget: exit 4"),
			Refused: "cannot be read",
		},
		"a CD in a drive stays": {
			Args:  listed,
			Given: canned.All(hasImage, inADrive, canned.Limit("pve1")),
			Plans: canned.Nothing,
			Warns: "guest 200 uses it",
		},
		"it is recorded": {
			Args:  pinned,
			Given: canned.Says(`pxrun-image-`, "sha256:"+sumB+" URL"),
			Plans: sumB,
		},
		"the record is damaged": {
			Args:   pinned,
			Given:  canned.Says(`pxrun-image-`, "sha"),
			Broken: "cannot be read",
		},
		"the record cannot be read": {
			Args:   pinned,
			Given:  canned.Fails(`pxrun-image-`, "timeout"),
			Broken: "timeout",
		},
	}.Run(t, imageModule(), isoURL+`storage = "local"`, noImage, canned.Says(`wget`, sumA+"  a.iso"))
}

func TestATemplateNeedsItsSource(t *testing.T) {
	const oci, debian = `url = "docker://nginx:1"`, `template = "debian"`
	const recent = "libpve-storage-perl 9.1.0 installed"
	canned.Table{
		"an OCI image": {
			Args:  oci,
			Given: canned.Says(`skopeo`, recent),
			Plans: "add local:vztmpl",
		},
		"an old node": {
			Args:    oci,
			Given:   canned.Says(`skopeo`, "libpve-storage-perl 8.3.0 installed"),
			Refused: "does not support OCI images",
		},
		"no skopeo": {
			Args:    oci,
			Given:   canned.Exits(`skopeo`, 1, recent, ""),
			Refused: "skopeo is not installed",
		},
		"not in the index": {
			Args:    debian,
			Given:   canned.Says(`aplinfo`, `[{"template":"alpine_3.tar.xz"}]`),
			Refused: "no such template",
		},
		"no sum in the index": {
			Args:   debian,
			Given:  canned.Says(`aplinfo`, `[{"template":"debian_13.tar.xz","location":"http://example.test/a"}]`),
			Broken: "no SHA-512 sum",
		},
		"an index that stays old": {
			Args:  debian,
			Given: canned.Fails(`pveam.log`, ""),
			Fails: "still outdated",
		},
	}.Run(t, imageModule(), `storage = "local"`, noImage, canned.Says(`pveam.log`, ""))
}

func TestASnippetIsChecked(t *testing.T) {
	source := func(text string) string {
		file := filepath.Join(t.TempDir(), "a")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return fmt.Sprintf("source = %q", file)
	}
	canned.Table{
		"a secret": {
			Args:  "content = secret.a",
			Plans: `content:\(secret\)`,
			Does:  "a.yml -rw-------",
		},
		"another checksum": {
			Args:   `content = "a"; checksum = "sha256:` + sumA + `"`,
			Broken: "does not match its checksum:",
		},
		"UTF-16":    {Args: source("\xff\xfea"), Broken: "UTF-16"},
		"too large": {Args: source(strings.Repeat("a", snippetLimit+1)), Broken: "too large"},
		"a folder":  {Args: fmt.Sprintf("source = %q", t.TempDir()), Broken: "not a regular file"},
	}.Run(t, imageModule(), `storage = "local"; name = "a.yml"`, noImage)
}

func TestNoImageInUseIsRemoved(t *testing.T) {
	canned.Table{
		"unused":     {Given: imageUsers(""), Plans: "remove local:iso/a.iso"},
		"in a drive": {Given: inADrive, Refused: `used by guest 200 \(ide2\)`},
		"not known":  {Given: canned.Fails(`grep -HF`, "timeout"), Broken: "read the guests"},
	}.Run(t, imageModule(), removeISO, idle, hasImage)
	canned.Table{
		"a later guest needs it": {
			Args:    `cdrom "ide2" { image = "local:iso/a.iso" }`,
			Refused: "an earlier task removes",
		},
	}.Run(t, vmModule(), "id = 200", idle, hasImage, imageUsers(""), canned.Earlier(imageModule(), removeISO))
}

const removeISO = `storage = "local"; name = "a.iso"; ensure = "absent"`
