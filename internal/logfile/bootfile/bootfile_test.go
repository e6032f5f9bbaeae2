package bootfile

import (
	"reflect"
	"syscall"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

// Earlier releases read only bootId, brokerEpoch and checkedCopies.
func TestStoredRecords(t *testing.T) {
	for text, record := range map[string]Record{
		`{"bootId":"b","brokerEpoch":7,"checkedCopies":true}`:             {BootID: "b", BrokerEpoch: 7, CheckedCopies: true},
		`{"bootId":"b","brokerEpoch":7,"checkedCopies":true,"mount":"m"}`: {BootID: "b", Mount: "m", BrokerEpoch: 7, CheckedCopies: true},
		`{"bootId":"b","brokerEpoch":-1,"checkedCopies":true,"limited":{"brokerEpoch":7,"except":["AQAAAAAAAAAAAAAAAAAAAA:3"]}}`: {
			BootID: "b", BrokerEpoch: 7, Except: []string{ReplicaName([16]byte{1}, 3)}, CheckedCopies: true,
		},
		`{"bootId":"b","brokerEpoch":-1,"checkedCopies":false,"limited":{"brokerEpoch":7,"kafka":true}}`: {BootID: "b", BrokerEpoch: 7, IsKafka: true},
	} {
		mem := vfs.NewMem()
		if err := record.Write(mem, "/"); err != nil {
			t.Fatal(err)
		}
		written, _ := sidefile.Boot.Read(mem, "/")
		if read, _ := Read(mem, "/"); string(written) != text || !reflect.DeepEqual(read, record) {
			t.Errorf("%+v is written as %s, and read as %+v", record, written, read)
		}
	}
}

func TestMountIsFoundByItsDevice(t *testing.T) {
	root := fstest.MapFS{
		"proc/partitions":       {Data: []byte("major minor  #blocks  name\n\n 259 0 100 nvme0n1\n 259 1 90 nvme0n1p1\n 253 0 80 dm-0\n")},
		"sys/fs/xfs/dm-0":       {Sys: &syscall.Stat_t{Ino: 12}},
		"sys/fs/ext4/nvme0n1p1": {Sys: &syscall.Stat_t{Ino: 34}},
	}
	for device, want := range map[uint64]string{unix.Mkdev(253, 0): "xfs dm-0 12", unix.Mkdev(259, 1): "ext4 nvme0n1p1 34", unix.Mkdev(259, 0): "", 0: ""} {
		if got := mountIn(root, device); got != want {
			t.Errorf("device %#x: got %q, want %q", device, got, want)
		}
	}
}

func TestRecordIsReplacedOnAFullVolume(t *testing.T) {
	mem, next := vfs.NewMem(), Record{BootID: "b", BrokerEpoch: 8}
	if err := (Record{BootID: "longer", BrokerEpoch: 7}).Write(mem, "/"); err != nil {
		t.Fatal(err)
	}
	mem.SetVolume(1)
	err := next.Write(mem, "/")
	if read, _ := Read(mem.Crash(nil), "/"); err != nil || !reflect.DeepEqual(read, next) {
		t.Errorf("got %+v and %v", read, err)
	}
}
