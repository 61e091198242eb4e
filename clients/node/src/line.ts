// SPDX-License-Identifier: Apache-2.0
// A waiting line in which each member has a rank.  It is a binary heap, so a long line costs little.

interface Place<Member> {
  readonly member: Member;
  readonly rank: number;
  at: number;
}

export class Line<Member> {
  readonly #heap: Place<Member>[] = [];
  readonly #places = new Map<Member, Place<Member>>();

  get size(): number {
    return this.#heap.length;
  }

  /** Returns the member with the lowest rank. */
  get first(): Member | undefined {
    return this.#heap[0]?.member;
  }

  /** Adds a member, or gives it a new rank. */
  set(member: Member, rank: number): void {
    this.delete(member);
    const place = { member, rank, at: this.#heap.length };
    this.#places.set(member, place);
    this.#heap.push(place);
    this.#sift(place);
  }

  /** Returns false if the line has no such member. */
  delete(member: Member): boolean {
    const place = this.#places.get(member);
    if (!place) return false;
    this.#places.delete(member);

    const last = this.#heap.at(-1)!;
    this.#swap(place, last);
    this.#heap.pop();
    if (last !== place) this.#sift(last);
    return true;
  }

  #sift(place: Place<Member>): void {
    for (;;) {
      const parent = this.#heap[(place.at - 1) >> 1];
      const [left, right] = [this.#heap[2 * place.at + 1], this.#heap[2 * place.at + 2]];
      const child = right && right.rank < left!.rank ? right : left;
      if (parent && parent.rank > place.rank) this.#swap(place, parent);
      else if (child && child.rank < place.rank) this.#swap(place, child);
      else return;
    }
  }

  #swap(one: Place<Member>, other: Place<Member>): void {
    [one.at, other.at] = [other.at, one.at];
    this.#heap[one.at] = one;
    this.#heap[other.at] = other;
  }
}
