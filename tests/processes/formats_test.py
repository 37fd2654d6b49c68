#!/usr/bin/env python3
"""Files that NumPy, SciPy, pyarrow and the compressors write give the model of the same numbers as
plain text, bit for bit. Damaged ones are refused."""

import bz2
import gzip
import importlib.util
import io
import json
import lzma
import os
import shutil
import subprocess
import sys
import tarfile
import unittest
import zipfile
import zlib
from unittest import mock

import numpy as np
import pandas as pd
import scipy.sparse as sp

from harness import run, scratch, skip, toml
from oracles import read_model

RANDOM = np.random.default_rng(1)
X = RANDOM.normal(size=(90, 5))
Y = X @ np.arange(5) + RANDOM.normal(size=90)
SPARSE = sp.csr_matrix(np.where(abs(X) > 0.7, X, 0))
TABLE = pd.DataFrame(X, columns=list("abcde")).assign(y=Y)
CSV = TABLE.to_csv(index=False).encode()


def zstd(content: bytes) -> bytes:
    if not shutil.which("zstd"):
        skip("there is no zstd here (Debian: zstd)")
    return subprocess.run(["zstd"], input=content, capture_output=True, check=True).stdout


def libsvm(matrix) -> bytes:
    return "".join(
        f"{float(y)!r}" + "".join(f" {j + 1}:{float(a)!r}" for j, a in enumerate(row) if a) + "\n"
        for y, row in zip(Y, matrix.toarray())).encode()


def saved(save, *arrays, **named) -> bytes:
    file = io.BytesIO()
    save(file, *arrays, **named)
    return file.getvalue()


class Formats(unittest.TestCase):
    def setUp(self):
        self.folder = scratch(self)
        self.runs = 0
        np.save(self.folder / "y.npy", Y)

    def fit(self, data, code=0, program=("starling-sim",), **keys):
        """Of the content of a file, or of a path. Returns the model, or the error."""
        if isinstance(data, bytes):
            (self.folder / "data").write_bytes(data)
        keys |= {"kind": "least_squares", "data": "data" if isinstance(data, bytes) else data}
        config = {f"shared.objective.{key}": value for key, value in keys.items()}
        (self.folder / "run.toml").write_text(toml(config | {"shared.topology.nodes": 3}), "utf-8")
        self.runs += 1
        out = self.folder / f"out-{self.runs}"
        done = run(*program, "--config", self.folder / "run.toml", "--out", out)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code else read_model(out / "node-0/model.safetensors")

    def refusal(self, data, **keys) -> str:
        return self.fit(data, 2, **keys)


class ColumnOfLabels(Formats):
    def test_it_serves_as_a_vector_but_a_vector_comes_first(self):
        expected = self.fit(saved(np.savez, x=X, y=Y))
        self.assertEqual(self.fit(saved(np.savez, x=X, y=Y[:, None])), expected)
        self.assertEqual(self.fit(saved(np.savez, x=X, y=Y, ids=X[:, :1]), columns="x"), expected)


class Unread(Formats):
    def test_other_ways_to_pack_a_table_are_named(self):
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w:gz") as tar:
            (member := tarfile.TarInfo("table.csv")).size = len(CSV)
            tar.addfile(member, io.BytesIO(CSV))
        for name, content in (("LZMA", lzma.compress(CSV, lzma.FORMAT_ALONE)),
                              ("deflate", zlib.compress(CSV)), ("LZ4", b"\x04\x22\x4d\x18" + CSV),
                              ("Snappy", b"\xff\x06\0\0sNaPpY" + CSV),
                              ("a tar archive", archive.getvalue())):
            self.assertIn(f"looks like {name}: unpack it", self.refusal(content))

    def test_a_matrix_with_only_coords(self):
        matrix = SPARSE.tocoo()
        content = saved(np.savez, format=b"coo", shape=matrix.shape, data=matrix.data,
                        coords=[matrix.row, matrix.col])
        self.assertIn("tocsr()", self.refusal(content, labels="y.npy"))


class Compressions(Formats):
    def check(self, name, pack):
        self.assertEqual(self.fit(pack(CSV[:999]) + pack(b"") + pack(CSV[999:])), self.fit(CSV))
        whole = pack(CSV)
        for size in (8, len(whole) // 2, len(whole) - 1):
            self.assertIn(f"the {name} stream ends early", self.refusal(whole[:size]))
        damaged = bytearray(whole)
        damaged[len(whole) // 2] ^= 0x10
        self.assertIn(f"the {name} stream", self.refusal(bytes(damaged)))
        if name == "gzip":
            self.assertEqual(self.fit(whole + b"\0other bytes"), self.fit(CSV))
            return
        self.assertIn("other bytes follow", self.refusal(whole + b"other bytes"))
        endless = pack(b"1 1:1\n") + 5000 * pack(b"#" * 2**23 + b"\n")
        self.assertIn("times its size", self.refusal(endless))

    def test_gzip(self):
        self.check("gzip", gzip.compress)

    def test_bzip2(self):
        self.check("bzip2", bz2.compress)

    def test_xz(self):
        self.check("xz", lzma.compress)
        self.assertEqual(self.fit(lzma.compress(CSV) + bytes(8)), self.fit(CSV))

    def test_zstd(self):
        self.check("zstd", zstd)


class Arrays(Formats):
    def test_float16(self):
        halves = X.astype(np.float16)
        halves[:4, 0] = 6e-8, -3e-5, 65504, -0.0
        self.assertEqual(self.fit(saved(np.save, halves), labels="y.npy"),
                         self.fit(saved(np.save, halves.astype(float)), labels="y.npy"))
        halves[6, 1] = np.inf
        self.assertIn("row 7, column 2", self.refusal(saved(np.save, halves), labels="y.npy"))

    def test_archives_of_numpy(self):
        expected = self.fit(CSV)
        for save in np.savez, np.savez_compressed:
            self.assertEqual(self.fit(saved(save, Y, X, names=list("abcde"))), expected)
            self.assertEqual(self.fit(saved(save, np.asfortranarray(X)), labels="y.npy"), expected)
        several = saved(np.savez, train=X, test=X[:9], y=Y, weight=Y * 0)
        self.assertIn('"test" (9 x 5), "train" (90 x 5)', self.refusal(several))
        self.assertIn("the key `label`", self.refusal(several, columns="train"))
        self.assertIn("no such array", self.refusal(several, columns="train", label="z"))
        self.assertEqual(self.fit(several, columns="train", label="y"), expected)
        self.assertIn("NPY of type", self.refusal(saved(np.savez, X, Y.astype(str))))

    def test_matrices_of_scipy(self):
        expected = self.fit(libsvm(SPARSE))
        halves = sp.hstack([SPARSE[:, ::-1], SPARSE]).tocsr() / 2  # unsorted, and each entry twice
        columns = np.array([4, 3, 2, 1, 0, 0, 1, 2, 3, 4])[halves.indices]
        twice = sp.csr_matrix((halves.data, columns, halves.indptr), SPARSE.shape)
        for matrix in SPARSE, SPARSE.tocsc(), SPARSE.tocoo(), twice, twice.tocsc(), twice.tocoo():
            for compressed in False, True:
                content = saved(sp.save_npz, matrix, compressed=compressed)
                self.assertEqual(self.fit(content, labels="y.npy"), expected)
        self.assertIn("tocsr()", self.refusal(saved(sp.save_npz, SPARSE.tobsr()), labels="y.npy"))

    def test_parts_on_real_nodes(self):
        kinds = sp.csr_matrix, sp.csc_matrix, sp.csr_matrix, sp.coo_matrix
        for k, (kind, first, end) in enumerate(zip(kinds, (0, 20, 50, 50), (20, 50, 50, 90))):
            sp.save_npz(self.folder / f"x-{8 + k}.npz", kind(SPARSE[first:end]))
            np.save(self.folder / f"y-{8 + k}.npy", Y[first:end])
        live = {"program": ("starling", "run"), "partition": "sorted"}
        self.assertEqual(self.fit("x-*", labels="y-*", **live), self.fit(libsvm(SPARSE), **live))

    def test_matrices_whose_arrays_do_not_fit(self):
        arrays = dict(np.load(io.BytesIO(saved(sp.save_npz, SPARSE))))
        for changed, said in (({"indices": SPARSE.indices + 1}, "has the index 5"),
                              ({"indices": SPARSE.indices - 1}, "has the index -1"),
                              ({"indices": SPARSE.indices[1:]}, "expected one dimension"),
                              ({"indptr": SPARSE.indptr[::-1]}, "ascend"),
                              ({"data": SPARSE.data * np.inf}, "not finite"),
                              ({"shape": [2**27, 5]}, "another size"),
                              ({"shape": [2**27, 5], "format": "csc"}, "if the shape is correct")):
            self.assertIn(said, self.refusal(saved(np.savez, **arrays | changed), labels="y.npy"))

    def test_damaged_archives(self):
        for save in np.savez, np.savez_compressed:
            whole = bytearray(saved(save, np.tile(X, (99, 1)), np.tile(Y, 99)))
            self.assertIn("cut off", self.refusal(bytes(whole[:-30])))
            whole[whole.index(b"arr_1.npy") - 40] ^= 1
            self.assertIn("is damaged", self.refusal(bytes(whole)))
        self.assertIn("unpack it", self.refusal(gzip.compress(saved(np.savez, X, Y))))
        with zipfile.ZipFile(self.folder / "large.npz", "w", zipfile.ZIP_BZIP2) as archive:
            archive.writestr("x.npy", saved(np.save, np.zeros((2**20, 40), np.uint8)))
        self.assertIn("times its size", self.refusal("large.npz"))


class WithoutPyarrow(Formats):
    def refusal_with(self, script: str) -> str:
        python = self.folder / "python"
        python.write_text(f"#!/bin/sh\n{script}\n", "utf-8")
        python.chmod(0o755)
        with mock.patch.dict(os.environ, STARLING_PYTHON=str(python)):
            return self.refusal(b"PAR1")

    def test_the_message_names_it_and_the_current_folder_cannot_stand_in(self):
        (self.folder / "pyarrow.py").write_text("raise SystemExit('was imported')", "utf-8")
        said = self.refusal_with(f'cd {self.folder}; exec {sys.executable} -E -S "$@"')
        self.assertIn("pip install pyarrow", said)
        with mock.patch.dict(os.environ, STARLING_PYTHON=str(self.folder / "none")):
            self.assertIn("pip install pyarrow", self.refusal(b"PAR1"))

    def test_a_child_that_ends_early_gives_no_short_table(self):
        (self.folder / "table.csv").write_bytes(CSV)
        for end, said in ("kill -9 $$", "by signal 9"), ("exit 0", "exit code 0"):
            self.assertIn(said, self.refusal_with(f"cat {self.folder}/table.csv; {end}"))


class Parquet(Formats):
    def setUp(self):
        if not importlib.util.find_spec("pyarrow"):
            skip("there is no pyarrow here; tools/test --newest has it")
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, STARLING_PYTHON=sys.executable))

    def test_every_rule_of_tables_holds(self):
        table = TABLE.assign(a=X[:, 0].astype(np.float32), b=X[:, 1] > 0,
                             c=pd.Categorical(RANDOM.choice(['a, "b"', "c\n d", "é"], 90)),
                             d=pd.array([None, *np.arange(89) % 30], "Int64"),
                             e=RANDOM.choice(["u", "v;w", None], 90)).sample(frac=1, random_state=1)
        text = table.astype({"a": float}).to_csv(index=False).encode()
        self.assertEqual(self.fit(saved(table.to_parquet, row_group_size=40), missing="mean"),
                         self.fit(text, missing="mean"))

    def test_the_unnamed_index_of_fastparquet_is_no_feature(self):
        from pyarrow import Table, parquet
        table = Table.from_pandas(TABLE.set_axis(pd.Index(RANDOM.normal(size=90), name="index")))
        metadata = table.schema.pandas_metadata | {"creator": {"library": "fastparquet"}}
        table = table.replace_schema_metadata({"pandas": json.dumps(metadata)})
        self.assertEqual(self.fit(saved(lambda file: parquet.write_table(table, file))),
                         self.fit(CSV))

    def test_names_may_be_numbers(self):
        table = TABLE.set_axis(["400", "410", "420", "430", "440", "1.5"], axis=1)
        self.assertEqual(self.fit(saved(table.to_parquet)), self.fit(CSV))

    def test_a_folder_as_spark_writes_it(self):
        parts = self.folder / "table.parquet"
        parts.mkdir()
        for k, part in enumerate((TABLE[:0], TABLE[:50], TABLE[50:])):
            part.to_parquet(parts / f"part-0000{k}-c000.snappy.parquet", index=False)
            (parts / f".part-0000{k}-c000.snappy.parquet.crc").write_bytes(b"crc")
        (parts / "_SUCCESS").touch()
        self.assertEqual(self.fit("table.parquet", partition="sorted"),
                         self.fit(CSV, partition="sorted"))

    def test_a_category_of_numbers_is_one(self):
        table = TABLE.assign(c=pd.Categorical(RANDOM.choice([1, 2, 7], 90)))
        self.assertEqual(self.fit(saved(table.to_parquet)),
                         self.fit(table.to_csv(index=False).encode(), categorical="c"))

    def test_spans_of_time_have_no_unit_and_are_refused(self):
        for spans in pd.to_timedelta(range(90), "s"), pd.period_range("2020", periods=90, freq="D"):
            self.assertIn("spans of time", self.refusal(saved(TABLE.assign(c=spans).to_parquet)))

    def test_other_lists_must_be_left_out(self):
        for tags in [["a", "b"]] * 90, [[1, 2]] * 89 + [[1]]:
            content = saved(TABLE.assign(tags=tags).to_parquet)
            self.assertIn('"tags" has lists', self.refusal(content, label="y"))
            self.assertEqual(self.fit(content, label="y", ignore="tags"), self.fit(CSV))

    def test_equally_long_lists_of_numbers_are_columns(self):
        import pyarrow as pa
        import pyarrow.parquet as pq
        right, lists = self.fit(CSV), [row[1:4] for row in X]
        for kind in pa.list_(pa.float64()), pa.large_list(pa.float64()), pa.list_(pa.float64(), 3):
            table = pa.table({"a": X[:, 0], "v": pa.array(lists, kind), "e": X[:, 4], "y": Y})
            content = saved(lambda file: pq.write_table(table, file, row_group_size=25))
            self.assertEqual(self.fit(content), right)
        self.assertEqual(self.fit(content, columns="a, v, e", label=4), right)
        self.assertEqual(self.fit(content, ignore=2), self.fit(CSV, ignore="b, c, d"))
        self.assertEqual(self.fit(content, ignore="v[1]"), self.fit(CSV, ignore="c"))
        last = saved(lambda file: pq.write_table(table.select(["a", "y", "v"]), file))
        self.assertIn("cannot be the label", self.refusal(last))
        lists[70] = None
        gap = saved(lambda file: pq.write_table(table.set_column(1, "v", pa.array(lists)), file))
        self.assertEqual(self.fit(gap, missing="drop"),
                         self.fit(TABLE.drop(70).to_csv(index=False).encode()))

    def test_the_rules_hold_in_the_last_row_of_a_long_table(self):
        count = 150_000
        table = pd.DataFrame({"a": RANDOM.random(count), "n": RANDOM.integers(9, size=count),
                              "g": RANDOM.choice(["u", " v", None], count),
                              "w": RANDOM.random(count), "y": RANDOM.random(count)})
        keys = {"weights": "w", "missing": "drop", "categorical": "n", "partition": "contiguous"}
        self.assertEqual(self.fit(saved(table.to_parquet), **keys),
                         self.fit(table.to_csv(index=False).encode(), **keys))
        numbers = table[["a", "w", "y"]].copy()
        numbers.loc[count] = numbers.sum()
        self.assertIn("sums of the other rows", self.refusal(saved(numbers.to_parquet)))
        numbers.loc[count] = np.inf, 0, 0
        self.assertIn(f":{count + 2}:", self.refusal(saved(numbers.to_parquet)))

    def test_damaged_files(self):
        whole = bytearray(saved(TABLE.to_parquet, write_page_checksum=True))
        self.assertIn("pyarrow cannot read", self.refusal(bytes(whole[:-9])))
        whole[300] ^= 1
        self.assertIn("pyarrow cannot read", self.refusal(bytes(whole)))


if __name__ == "__main__":
    unittest.main()
