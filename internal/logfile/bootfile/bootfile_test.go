package bootfile

import (
	"reflect"
	"testing"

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
		`{"bootId":"b","brokerEpoch":7,"checkedCopies":true,"synced":true}`:                              {BootID: "b", BrokerEpoch: 7, CheckedCopies: true, IsSynced: true},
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
