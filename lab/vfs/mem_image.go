package vfs

import "maps"

// Image is the content of a Mem at one time, as in a storage's snapshot.
type Image struct {
	root *memNode
	used int64
}

// Save returns the present content. The bytes of files are shared until they change.
func (m *Mem) Save() Image {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Image{m.root.clone(map[*memNode]*memNode{}), m.used}
}

// Restore replaces the content with an image. No file may be open.
func (m *Mem) Restore(image Image) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root, m.used = image.root.clone(map[*memNode]*memNode{}), image.used
	m.changes[""]++
}

// clone copies a tree. linked has the copies of files with several names.
func (n *memNode) clone(linked map[*memNode]*memNode) *memNode {
	if copied := linked[n]; copied != nil {
		return copied
	}
	n.data, n.shared = n.data[:len(n.data):len(n.data)], true
	copied := new(*n)
	if n.links > 0 {
		linked[n] = copied
	}
	copied.children = maps.Clone(n.children)
	for name, child := range n.children {
		copied.children[name] = child.clone(linked)
	}
	return copied
}
