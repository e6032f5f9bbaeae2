package metadata

import "github.com/klamm/klamm/metadata/internal/digest"

// Digest returns a hash of the image's records, in hexadecimal. It is equal on all nodes at
// the same offset.
func (img *Image) Digest() string {
	hash := digest.New()
	for rec := range img.Records() {
		hash.Add(rec)
	}
	return hash.Sum()
}
