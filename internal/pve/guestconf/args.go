package guestconf

import (
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Common are the arguments of both kinds.
type Common struct {
	Name        string         `hcl:"name,optional" doc:"The guest's name, a DNS name (default: the task's name)."`
	Description *string        `hcl:"description,optional" pve:"description" doc:"Its notes."`
	Tags        []string       `hcl:"tags,optional" pve:"tags" doc:"All of its tags."`
	Cores       int            `hcl:"cores,optional" pve:"cores" min:"1" doc:"The number of CPU cores."`
	Memory      MiB            `hcl:"memory,optional" pve:"memory" doc:"Its memory, such as \"4G\". A number is MiB. A new VM gets 2G, a new container 512M."`
	OnBoot      *bool          `hcl:"on_boot,optional" pve:"onboot" doc:"Whether it starts when its node boots."`
	Startup     map[string]int `hcl:"startup,optional" pve:"startup,props=order" doc:"Its place in the start order, and delays in seconds." example:"{ order = 2, up = 30, down = 60 }"`
	Protection  *bool          `hcl:"protection,optional" pve:"protection" doc:"Whether Proxmox VE refuses to remove it and its disks."`
}

// Further are the options that have no argument of their own.
type Further struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Further options, by their names in Proxmox VE. Each is compared as a whole."`
	Remove  []string                 `hcl:"remove,optional" doc:"Options that must not be set, by their names in Proxmox VE."`
}

// Properties are those of a device that have no argument of their own.
type Properties struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Further properties, by their names in Proxmox VE. An empty one is removed."`
}

// VM is the config of a virtual machine.
type VM struct {
	Common
	Sockets   int        `hcl:"sockets,optional" pve:"sockets" min:"1" doc:"The number of CPU sockets."`
	CPU       string     `hcl:"cpu,optional" pve:"cpu" doc:"The CPU type (default at creation: the best x86-64-vN that all nodes support; host on arm64)."`
	Balloon   *MiB       `hcl:"balloon,optional" pve:"balloon" doc:"The least memory that ballooning leaves it. 0 turns ballooning off."`
	OSType    string     `hcl:"os_type,optional" pve:"ostype" doc:"The operating system, such as win11 (default at creation: l26, which is Linux)."`
	Machine   string     `hcl:"machine,optional" pve:"machine" doc:"The machine type, such as q35."`
	Agent     *bool      `hcl:"agent,optional" pve:"agent" doc:"Whether it runs the QEMU guest agent. If this is on and no agent runs, a shutdown times out."`
	BootOrder []string   `hcl:"boot_order,optional" min:"1" doc:"The devices to boot from (default at creation: the first disk, the CD-ROM drives, and net0 unless the disk is from an image)."`
	Disks     []Disk     `hcl:"disk,block" doc:"A disk. Disks without a block are left alone."`
	CDROMs    []CDROM    `hcl:"cdrom,block" doc:"A CD-ROM drive."`
	NICs      []VMNIC    `hcl:"nic,block" doc:"A network interface. Its MAC address and undeclared properties are kept."`
	Devices   []Device   `hcl:"device,block" doc:"A PCI device, USB device or directory from a resource mapping."`
	UEFI      *UEFI      `hcl:"uefi,block" doc:"Boot with UEFI. Adds an EFI disk if there is none."`
	TPM       *TPM       `hcl:"tpm,block" doc:"Adds a TPM if there is none."`
	CloudInit *CloudInit `hcl:"cloud_init,block" doc:"Cloud-init settings. Adds a cloud-init drive if there is none."`
	Further
}

// Container is the config of a container.
type Container struct {
	Common
	Swap          *MiB                       `hcl:"swap,optional" pve:"swap" doc:"Its swap space. A number is MiB."`
	Unprivileged  *bool                      `hcl:"unprivileged,optional" pve:"unprivileged" doc:"Whether it is unprivileged (default at creation: true). It cannot be changed."`
	Features      map[string]config.Scalar   `hcl:"features,optional" pve:"features,props" doc:"Features (default at creation: nesting, if it is unprivileged). Others are left alone." example:"{ nesting = true, keyctl = true }"`
	Nameservers   []string                   `hcl:"nameservers,optional" pve:"nameserver" doc:"Its DNS servers. Without any, it uses the node's."`
	SearchDomains []string                   `hcl:"search_domains,optional" pve:"searchdomain" doc:"Its DNS search domains."`
	Password      secret.String              `hcl:"password,optional" doc:"Root's password. Used only when it is created from an image."`
	SSHKeys       []string                   `hcl:"ssh_keys,optional" doc:"Root's public SSH keys. Used only when it is created from an image."`
	LXC           map[string]config.Repeated `hcl:"lxc,optional" doc:"Raw LXC keys, with or without lxc. before them. A list is all lines of its key, in order, and [] removes them. Other keys are left alone." example:"{ \"lxc.apparmor.profile\" = \"unconfined\" }"`
	RootFS        *RootFS                    `hcl:"rootfs,block" doc:"The root file system (default size at creation: 8G)."`
	Mounts        []Mount                    `hcl:"mount,block" doc:"A mount point. Mount points without a block are left alone."`
	NICs          []ContainerNIC             `hcl:"nic,block" doc:"A network interface. Its MAC address and undeclared properties are kept."`
	Further
}

// Space is the place and size of a volume.
type Space struct {
	Storage string `hcl:"storage,optional" doc:"The storage of the volume. A volume on another storage is refused: see move_disk."`
	Size    Size   `hcl:"size,optional" doc:"Its size, such as \"32G\". A volume grows and never shrinks."`
}

// Attachment is what a disk and a mount point share.
type Attachment struct {
	Volume string `hcl:"volume,optional" doc:"An existing volume, or a path on the node (for a VM below /dev), instead of a new volume. With ensure, it also finds a detached volume."`
	Backup *bool  `hcl:"backup,optional" pve:"backup" doc:"Whether backups include it (default for a new volume: true)."`
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present detached absent" doc:"detached keeps the data as an unused disk. absent destroys it."`
}

// Disk is a disk of a VM.
type Disk struct {
	Slot string `hcl:"slot,label" doc:"Its key in the config: scsi0, virtio1, sata0 or ide0."`
	Space
	Image string `hcl:"image,optional" doc:"The disk image to copy into a new disk: a volume ID, a path or a URL. It is not used afterwards."`
	Download
	Format   string `hcl:"format,optional" oneof:"raw qcow2 vmdk" doc:"The format of a new disk on a storage that keeps files."`
	Discard  *bool  `hcl:"discard,optional" also:"on=true ignore=false" pve:"discard" doc:"Whether freed blocks go back to the storage (default for a new disk: true)."`
	IOThread *bool  `hcl:"iothread,optional" pve:"iothread" doc:"Whether it has its own I/O thread (default for a new disk: true, if the controller can)."`
	SSD      *bool  `hcl:"ssd,optional" pve:"ssd" doc:"Whether the guest sees it as an SSD."`
	Cache    string `hcl:"cache,optional" pve:"cache" oneof:"none writethrough writeback unsafe directsync" doc:"The cache mode."`
	Attachment
	Properties
}

// Download says how an image is fetched that is not on a storage yet.
type Download struct {
	Checksum     string `hcl:"checksum,optional" doc:"Required if image is an HTTP URL: sha256:HEX or sha512:HEX; the URL of the publisher's list; or none, to keep to the first download."`
	ImageStorage string `hcl:"image_storage,optional" doc:"The storage that keeps a downloaded image (default: a shared one that takes it, or else local)."`
}

// RootFS is the root file system of a container.
type RootFS struct {
	Space
	Properties
}

// Mount is a mount point of a container.
type Mount struct {
	Slot string `hcl:"slot,label" doc:"Its key in the config, such as mp0."`
	Path string `hcl:"path,optional" pve:"mp" doc:"Where the container sees it. A new mount point needs it."`
	Space
	ReadOnly *bool `hcl:"read_only,optional" pve:"ro" doc:"Whether it is read-only."`
	Attachment
	Properties
}

// CDROM is a CD-ROM drive.
type CDROM struct {
	Slot  string `hcl:"slot,label" doc:"Its key in the config, such as ide2."`
	Image string `hcl:"image,optional" pve:"file" doc:"The ISO image in the drive: a volume ID, a URL, or none."`
	Download
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the drive should exist."`
}

// NIC is what the network interfaces of both kinds share.
type NIC struct {
	Slot     string `hcl:"slot,label" doc:"Its key in the config, such as net0."`
	Bridge   string `hcl:"bridge,optional" pve:"bridge" doc:"The bridge or VNet (default for a new interface: vmbr0)."`
	VLAN     *int   `hcl:"vlan,optional" pve:"tag" min:"0" max:"4094" doc:"The VLAN tag, or 0 for none."`
	MAC      string `hcl:"mac,optional" pve:"macaddr" doc:"The MAC address of a new interface or a new clone (default: a random one). It is never changed."`
	Firewall *bool  `hcl:"firewall,optional" pve:"firewall" doc:"Whether the guest's firewall filters it."`
	MTU      int    `hcl:"mtu,optional" pve:"mtu" min:"1" doc:"The MTU."`
	Address  string `hcl:"address,optional" pve:"ip" doc:"The IPv4 address with its prefix length, or dhcp. A VM gets it through cloud-init."`
	Gateway  string `hcl:"gateway,optional" pve:"gw" doc:"The IPv4 gateway."`
	Address6 string `hcl:"address6,optional" pve:"ip6" doc:"The IPv6 address with its prefix length, or dhcp or auto."`
	Gateway6 string `hcl:"gateway6,optional" pve:"gw6" doc:"The IPv6 gateway."`
	Ensure   string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the interface should exist."`
}

// VMNIC is a network interface of a VM.
type VMNIC struct {
	NIC
	Model string `hcl:"model,optional" pve:"model" doc:"The model, such as e1000 (default for a new interface: virtio)."`
	Properties
}

// ContainerNIC is a network interface of a container.
type ContainerNIC struct {
	NIC
	Name string `hcl:"name,optional" pve:"name" doc:"Its name in the container (default for a new interface: eth0 for net0)."`
	Properties
}

// Device is a mapped device of a VM.
type Device struct {
	Slot    string `hcl:"slot,label" doc:"Its key in the config: hostpci0, usb0 or virtiofs0."`
	Mapping string `hcl:"mapping" pve:"mapping" doc:"The name of the resource mapping."`
	Properties
}

// UEFI is the firmware of a VM and its EFI disk.
type UEFI struct {
	Storage    string `hcl:"storage,optional" doc:"The storage of the EFI disk (default for a new one: that of the first disk)."`
	SecureBoot *bool  `hcl:"secure_boot,optional" pve:"pre-enrolled-keys" doc:"Whether the EFI disk starts with the keys for Secure Boot (default for a new one: true). It cannot be changed."`
}

// TPM is the TPM of a VM.
type TPM struct {
	Storage string `hcl:"storage,optional" doc:"The storage of its state (default for a new one: that of the first disk)."`
	Version string `hcl:"version,optional" pve:"version" oneof:"v1.2 v2.0" doc:"Its version (default for a new one: v2.0). It cannot be changed."`
}

// CloudInit is what cloud-init sets up in a VM.
type CloudInit struct {
	User          *string           `hcl:"user,optional" pve:"ciuser" doc:"The user to create instead of the image's default user."`
	Password      secret.String     `hcl:"password,optional" doc:"The user's password, or its crypt hash."`
	SSHKeys       []string          `hcl:"ssh_keys,optional" pve:"sshkeys,array" doc:"The user's public SSH keys."`
	Nameservers   []string          `hcl:"nameservers,optional" pve:"nameserver" doc:"The DNS servers. Without any, it uses the node's."`
	SearchDomains []string          `hcl:"search_domains,optional" pve:"searchdomain" doc:"The DNS search domains."`
	Upgrade       *bool             `hcl:"upgrade,optional" pve:"ciupgrade" doc:"Whether packages are upgraded at the first boot. Proxmox VE's default is true."`
	Snippets      map[string]string `hcl:"snippets,optional" pve:"cicustom,props" doc:"Snippets by their part: user, network, meta or vendor. Each replaces that generated part as a whole." example:"{ vendor = \"nas:snippets/agent.yaml\" }"`
	Storage       string            `hcl:"storage,optional" doc:"The storage of a new cloud-init drive (default: that of the first disk)."`
}
