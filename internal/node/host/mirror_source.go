package host

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/security/clientfile"
	"github.com/klamm/klamm/protocol/client"
)

// MirrorSource is the way to the source of a mirror.
type MirrorSource struct {
	Bootstrap []string
	// Dial connects to one of its brokers. serial is client.Config.Serial.
	Dial func(ctx context.Context, address string, serial bool) (Conn, error)
}

const (
	// sourceRecheck is how long a source's file is not read again.
	sourceRecheck = time.Second
	// sourceReload is how long the key stores that an unchanged file names stay in use.
	sourceReload = time.Minute
	// sourceStall ends a connection whose response does not continue. It exceeds the wait of a fetch.
	sourceStall = 15 * time.Second
	// maxSourceResponse limits a response of a source, whose first batch may have any size.
	maxSourceResponse = 256 << 20
)

// mirrorSources reads the files in klamm.mirror.sources.dir. Requests can only name one of them, so the
// metadata has no secret, and no client can point a broker at an address of its choice.
type mirrorSources struct {
	dir, clientID string

	mu     sync.Mutex
	loaded map[string]*loadedSource
}

type loadedSource struct {
	text            string
	checked, loaded time.Time
	source          MirrorSource
	err             error
}

func (s *mirrorSources) open(name string) (MirrorSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, last := time.Now(), s.loaded[name]
	if last != nil && now.Sub(last.checked) < sourceRecheck {
		return last.source, last.err
	}
	path := filepath.Join(s.dir, name+".properties")
	text, err := os.ReadFile(path)
	if err != nil || last == nil || last.err != nil || last.text != string(text) || now.Sub(last.loaded) >= sourceReload {
		last = &loadedSource{text: string(text), loaded: now}
		if last.source, err = s.load(path); err != nil {
			last.err = fmt.Errorf("read the source's client properties: %w", err)
		}
	}
	last.checked = now
	if s.loaded == nil {
		s.loaded = make(map[string]*loadedSource)
	}
	s.loaded[name] = last
	return last.source, last.err
}

func (s *mirrorSources) load(path string) (MirrorSource, error) {
	settings, _, err := clientfile.ReadSource(path, os.Environ())
	if err != nil {
		return MirrorSource{}, err
	}
	properties, kafkaOpts := clientfile.Properties(settings), os.Getenv("KAFKA_OPTS")
	properties.Unalias()
	if err := properties.Translate(kafkaOpts); err != nil {
		return MirrorSource{}, fmt.Errorf("%s: %w", path, err)
	}
	cfg, err := properties.Connection(kafkaOpts)
	if err != nil {
		return MirrorSource{}, fmt.Errorf("%s: %w", path, err)
	}
	if cfg.ClientID == "" {
		cfg.ClientID = s.clientID
	}
	cfg.StallTimeout, cfg.Silence, cfg.MaxFrame = sourceStall, sourceStall, maxSourceResponse
	source := MirrorSource{Dial: func(ctx context.Context, address string, serial bool) (Conn, error) {
		own := cfg
		own.Serial = serial
		conn, err := client.Dial(ctx, address, own)
		if err != nil {
			return nil, err
		}
		return conn, nil
	}}
	for address := range strings.SplitSeq(properties.Text("bootstrap.servers"), ",") {
		if _, rest, hasScheme := strings.Cut(address, "://"); hasScheme {
			address = rest
		}
		if address = strings.TrimSpace(address); address != "" {
			source.Bootstrap = append(source.Bootstrap, address)
		}
	}
	if len(source.Bootstrap) == 0 {
		return MirrorSource{}, fmt.Errorf("%s has no bootstrap.servers", path)
	}
	return source, nil
}
