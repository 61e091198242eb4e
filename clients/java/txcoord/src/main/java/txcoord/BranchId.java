// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import javax.transaction.xa.Xid;

/** The XID of a branch. Each character of its parts stands for one byte. */
record BranchId(int format, String gtrid, String bqual) implements Xid {
    static BranchId of(Xid xid) {
        return new BranchId(xid.getFormatId(), text(xid.getGlobalTransactionId()), text(xid.getBranchQualifier()));
    }

    private static String text(byte[] bytes) {
        return bytes == null ? "" : new String(bytes, ISO_8859_1);
    }

    @Override
    public int getFormatId() {
        return format;
    }

    @Override
    public byte[] getGlobalTransactionId() {
        return gtrid.getBytes(ISO_8859_1);
    }

    @Override
    public byte[] getBranchQualifier() {
        return bqual.getBytes(ISO_8859_1);
    }
}
