/* SPDX-License-Identifier: Apache-2.0 */
/*
 * xa.h - the XA interface of X/Open, as in the CAE specification C193.
 *
 * Names, types and values are those of the specification.  The switch of a
 * resource manager is a `struct xa_switch_t` in a shared object.  A vendor's
 * own xa.h can replace this one.
 */
#ifndef XA_H
#define XA_H

#ifdef __cplusplus
extern "C" {
#endif

/* --- branches ------------------------------------------------------------------------ */

#define XIDDATASIZE  128 /* bytes */
#define MAXGTRIDSIZE 64
#define MAXBQUALSIZE 64

#ifndef XID_T_TYPE /* tx.h may have defined it */
#define XID_T_TYPE
struct xid_t {
    long formatID; /* -1: the identifier is not valid */
    long gtrid_length;
    long bqual_length;
    char data[XIDDATASIZE];
};
typedef struct xid_t XID;
#endif

/* --- switches --------------------------------------------------------------------------- */

#define RMNAMESZ    32  /* size of a resource manager's name, with the NUL byte */
#define MAXINFOSIZE 256 /* size of the strings for xa_open and xa_close */

struct xa_switch_t {
    char name[RMNAMESZ];
    long flags;
    long version; /* must be 0 */
    int (*xa_open_entry) (char *, int, long);
    int (*xa_close_entry) (char *, int, long);
    int (*xa_start_entry) (XID *, int, long);
    int (*xa_end_entry) (XID *, int, long);
    int (*xa_rollback_entry) (XID *, int, long);
    int (*xa_prepare_entry) (XID *, int, long);
    int (*xa_commit_entry) (XID *, int, long);
    int (*xa_recover_entry) (XID *, long, int, long);
    int (*xa_forget_entry) (XID *, int, long);
    int (*xa_complete_entry) (int *, int *, int, long);
};

/* Functions of the transaction manager for resource managers that register themselves (TMREGISTER). */

/* The resource manager rmid says that this thread uses it.  *xid receives the branch of this work.  If there
 * is none, its formatID is -1, and no branch begins there before ax_unreg.  flags: TMNOFLAGS.  Returns TM_OK,
 * TMER_INVAL, or TMER_PROTO: it has already registered, or was started by xa_start. */
extern int ax_reg (int rmid, XID *xid, long flags);

/* Ends a registration without a branch.  flags: TMNOFLAGS.  Returns TM_OK, TMER_INVAL, or TMER_PROTO: there
 * is no registration, or it has a branch and ends with it. */
extern int ax_unreg (int rmid, long flags);

/* Flags of a switch. */
#define TMNOFLAGS   0x00000000L
#define TMREGISTER  0x00000001L /* the resource manager registers itself when it is used */
#define TMNOMIGRATE 0x00000002L
#define TMUSEASYNC  0x00000004L

/* Flags of calls. */
#define TMASYNC      0x80000000L
#define TMONEPHASE   0x40000000L
#define TMFAIL       0x20000000L
#define TMNOWAIT     0x10000000L
#define TMRESUME     0x08000000L
#define TMSUCCESS    0x04000000L
#define TMSUSPEND    0x02000000L
#define TMSTARTRSCAN 0x01000000L
#define TMENDRSCAN   0x00800000L
#define TMMULTIPLE   0x00400000L
#define TMJOIN       0x00200000L
#define TMMIGRATE    0x00100000L

/* --- return codes -------------------------------------------------------------------------- */

/* Of ax_reg and ax_unreg. */
#define TM_JOIN    2
#define TM_RESUME  1
#define TM_OK      0
#define TMER_TMERR (-1)
#define TMER_INVAL (-2)
#define TMER_PROTO (-3)

/* The branch is rolled back, or will be. */
#define XA_RBBASE      100
#define XA_RBROLLBACK  XA_RBBASE
#define XA_RBCOMMFAIL  (XA_RBBASE + 1)
#define XA_RBDEADLOCK  (XA_RBBASE + 2)
#define XA_RBINTEGRITY (XA_RBBASE + 3)
#define XA_RBOTHER     (XA_RBBASE + 4)
#define XA_RBPROTO     (XA_RBBASE + 5)
#define XA_RBTIMEOUT   (XA_RBBASE + 6)
#define XA_RBTRANSIENT (XA_RBBASE + 7)
#define XA_RBEND       XA_RBTRANSIENT

#define XA_NOMIGRATE 9
#define XA_HEURHAZ   8
#define XA_HEURCOM   7
#define XA_HEURRB    6
#define XA_HEURMIX   5
#define XA_RETRY     4
#define XA_RDONLY    3
#define XA_OK        0

#define XAER_ASYNC   (-2)
#define XAER_RMERR   (-3)
#define XAER_NOTA    (-4)
#define XAER_INVAL   (-5)
#define XAER_PROTO   (-6)
#define XAER_RMFAIL  (-7)
#define XAER_DUPID   (-8)
#define XAER_OUTSIDE (-9)

#ifdef __cplusplus
}
#endif

#endif
