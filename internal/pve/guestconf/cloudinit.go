package guestconf

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"slices"
	"strconv"
	"strings"

	"github.com/go-crypt/x/crypt"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// cloudInit adds the drive and compares the password.
func (c *comparison) cloudInit() {
	switch key := c.have.cloudInitDrive(); {
	case !c.want.cloudInit:
	case key == "":
		c.newCloudInitDrive()
	case c.have.Next[key] == "":
		c.update(key, wish{}, nil) // cancels its pending deletion
	}
	password := c.want.password.Reveal()
	stored, isHash := c.have.Next["cipassword"], anyHash.MatchString(password)
	switch {
	case password == "" || stored == password:
		return
	case isHash && c.windows():
		c.refuse("the password is a crypt hash", "a plain-text password, which Windows requires", "set the password in plain text")
		return
	case isHash && !c.creating() && !hashForm.MatchString(password):
		c.refuseHash()
		return
	case matches(stored, password):
		return
	}
	c.Secrets["cipassword"] = c.want.password
	// An update hashes the password, but a creation stores it as it comes. Windows needs it in plain text.
	if c.creating() && !c.windows() && !isHash && !hashForm.MatchString(password) {
		salt := rand.Text()[:16]
		hash := crypt.KeySHACrypt(sha256.New, []byte(password), []byte(salt), standardRounds)
		c.Secrets["cipassword"] = secret.New("$5$" + salt + "$" + string(hash))
	}
	c.field("cipassword", stored, password, c.when("cipassword", nil))
}

func (c *comparison) refuseHash() {
	c.refuse("Proxmox VE does not recognize this type of crypt hash, and would use the hash as a plain-text password",
		"a hash type that Proxmox VE recognizes", "create the hash with: openssl passwd -6")
}

func (c *comparison) newCloudInitDrive() {
	slots := []string{"ide2", "ide0", "ide3", "ide1", "sata5"}
	// The kernels of some cloud images lack the driver for IDE drives of q35, and OVMF may hide them.
	if (c.after("bios") == "ovmf" || strings.Contains(c.after("machine"), "q35")) && strings.HasPrefix(c.after("scsihw"), "virtio") {
		slots = slices.Insert(slots, 0, "scsi30")
	}
	free := slices.IndexFunc(slots, func(key string) bool {
		_, declared := c.want.wishes[key]
		return !declared && c.have.latest(key) == ""
	})
	switch storage := cmp.Or(c.want.driveStorage, c.firstStorage()); {
	case storage == "":
		c.refuse("the VM has no cloud-init drive and no disk", "a storage for the new cloud-init drive", "set \"storage\" in the cloud_init block")
	case free < 0:
		c.refuse("these slots are in use: "+strings.Join(slots, ", "), "a free slot for the cloud-init drive", "free one of these slots")
	default:
		when := NewInstance
		if c.env.Fresh || config.Bool(c.have.Current["template"]) {
			when = Now
		}
		c.Set[slots[free]] = storage + ":cloudinit"
		c.field(slots[free], "", storage+":cloudinit", when)
	}
}

const standardRounds = 5000

var (
	// hashForm is what Proxmox VE takes for a hash and stores as it is.
	hashForm = lazy.Compile(`^\$(?:[156]|2[ay])(?:\$.+){2}`)
	// rootHashForm is the same for the root of a container (pve-container 6.1.10, LXC/Setup/Base.pm).
	rootHashForm = lazy.Compile(`^\$(?:1|2[axy]?|5|6)\$[a-zA-Z0-9./]{1,16}\$[a-zA-Z0-9./]+$`)
	// anyHash matches the hashes of crypt(5) and of Argon2.
	anyHash  = lazy.Compile(`^\s*\$(?:[1567]|2[abxy]?|g?y|sha1|md5|argon2(?:id?|d))[$,]\S*\$[\w./+=]{22,}\s*$`)
	shaCrypt = lazy.Compile(`^\$([56])\$(?:rounds=(\d{4,7})\$)?([^$]{0,16})\$([^$]+)$`)
)

// matches reports whether a config has a password. Proxmox VE hashes with SHA-256 crypt. A hash of a kind that cannot
// be verified counts as different, and is replaced once.
func matches(stored, password string) bool {
	m := shaCrypt.FindStringSubmatch(stored)
	if m == nil || stored == password {
		return stored == password
	}
	hash, rounds := sha256.New, standardRounds
	if m[1] == "6" {
		hash = sha512.New
	}
	if m[2] != "" {
		rounds, _ = strconv.Atoi(m[2]) // the pattern allows only a few digits
	}
	return string(crypt.KeySHACrypt(hash, []byte(password), []byte(m[3]), rounds)) == m[4]
}

func hidden(text string) string {
	if text == "" {
		return ""
	}
	return "(hidden)"
}

var keyData = lazy.Compile(`AAAA[A-Za-z0-9+/]{20,}([A-Za-z0-9+/]{8}=*)`)

// Abbreviated is a field as saved plans compare it: with only the ends of its public keys.
func Abbreviated(name, text string) string {
	if name != "sshkeys" && name != "ssh-public-keys" {
		return text
	}
	return keyData.ReplaceAllString(text, "…$1")
}

// keyLines are the keys in a file. Proxmox VE refuses every other line, also a comment.
func keyLines(text string) []string {
	keys := lines(text)
	for i, line := range keys {
		keys[i] = strings.TrimSpace(input.Unmarked(line)) // Joined files each have a byte order mark.
	}
	return slices.DeleteFunc(keys, func(line string) bool { return line == "" || line[0] == '#' })
}

// keyNames decodes public keys for a plan.
func keyNames(encoded string) string {
	return strings.Join(lines(config.DecodeText(encoded)), ", ")
}
