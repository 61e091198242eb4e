// SPDX-License-Identifier: Apache-2.0
// Gives each turn a fresh unit of work of MikroORM 7, and keeps older entities out of it.
import { RefusedError } from "./errors.ts";
import { patchClass } from "./guard.ts";
import { noteOrigin } from "./protocol.ts";
import { currentScope, inBlock } from "./scope.ts";
import { type Stamp, Turn } from "./turn.ts";

type Data = Record<string, unknown>;

interface Relation {
  name: string;
  kind: string;
}

interface Entity {
  __helper: {
    __em?: Manager;
    __initialized: boolean;
    __managed?: boolean;
    __originalEntityData?: Data;
    __meta: { class: object; className: string; relations: Relation[] };
  };
}

interface Collection {
  isDirty?(): boolean;
  isInitialized(): boolean;
  getItems(): Entity[];
}

interface IdentityMap extends Iterable<Entity> {
  getByEntity(entity: Entity): Entity | undefined;
  store(entity: Entity): void;
}

interface UnitOfWork {
  getIdentityMap(): IdentityMap;
  getPersistStack(): Set<Entity>;
  getRemoveStack(): Set<Entity>;
  getOrphanRemoveStack(): Set<Entity>;
  getChangeSets(): { entity: Entity }[];
  getCollectionUpdates(): { owner: Entity }[];
}

interface Manager {
  config: Configuration;
  name: string;
  global?: boolean;
  fork(options?: object): Manager;
  flush(): Promise<void>;
  refresh(entity: Entity): Promise<unknown>;
  getContext(validate?: boolean): Manager;
  getUnitOfWork(useContext: false): UnitOfWork;
  getEventManager(): object;
  getComparator(): {
    prepareEntity(entity: Entity): Data;
    diffEntities(kind: object, one: Data, other: Data): Data;
  };
}

type Context = (name: string) => Manager | undefined;

interface Configuration {
  get(name: "context"): Context;
  get(name: "replicas" | "driverOptions"): object | undefined;
  get(name: "allowGlobalContext"): boolean;
  set(name: "context", value: Context): void;
}

interface Connection {
  createKysely?(): Promise<void> | void;
  ensureConnection(): Promise<void>;
  getNativeClient(): Promise<object>;
  transactional(...parameters: unknown[]): Promise<unknown>;
}

export interface MikroOrm {
  em: Manager;
  config: Configuration;
  driver: {
    constructor: { name: string };
    getConnection(): Connection;
    getPlatform(): { getExceptionConverter(): { convertException(error: unknown): unknown } };
  };
}

interface Event {
  em?: Manager;
  uow?: UnitOfWork;
}

type Dispatch = (this: object, event: string, details: Event, ...rest: unknown[]) => unknown;

/** The managers that one turn has to do with, for one instance of MikroORM. */
interface Work {
  /** The manager that the context gives in this turn. */
  own?: Manager;
  /** These must have no changes at the end of the turn. */
  readonly others: Set<Manager>;
  readonly written: Set<Entity>;
  hasRolledBack?: boolean;
}

const joined = new WeakMap<Configuration, Joined>();
const stamps = new WeakMap<Manager, Stamp>(); // of the turn that has made each fork

/** A one-to-many collection can stay dirty after a flush.  Its loaded items show their changes themselves. */
function isChangedCollection(entity: Entity, { name, kind }: Relation): boolean {
  const collection = Reflect.get(entity, name) as Collection | null;
  if (!collection?.isDirty?.()) return false;
  const isUntracked = ({ __helper: item }: Entity) => !item.__managed || !item.__initialized;
  return kind !== "1:m" || !collection.isInitialized() || collection.getItems().some(isUntracked);
}

function isChanged(manager: Manager, entity: Entity): boolean {
  const { __initialized, __originalEntityData: original, __meta: meta } = entity.__helper;
  if (meta.relations.some((relation) => isChangedCollection(entity, relation))) return true;
  if (!__initialized) return false;

  const comparator = manager.getComparator();
  const difference = original && comparator.diffEntities(meta.class, original, comparator.prepareEntity(entity));
  return !difference || Object.values(difference).some((value) => value !== undefined);
}

/** Returns an entity that the next flush would write. */
function findUnflushed(manager: Manager): Entity | undefined {
  const unit = manager.getUnitOfWork(false);
  const [removed] = [...unit.getRemoveStack(), ...unit.getOrphanRemoveStack()];
  return removed ?? [...unit.getPersistStack(), ...unit.getIdentityMap()].find((one) => isChanged(manager, one));
}

function refuse(turn: Turn, entity: Entity, reason: string): Error {
  return turn.fail(new RefusedError(`this ${entity.__helper.__meta.className} ${reason}`));
}

class Joined {
  readonly rm: string;
  readonly #global: Manager;
  readonly #context: Context;
  readonly #works = new WeakMap<Turn, Work>();
  #isForking = false;

  constructor(rm: string, { em, config }: MikroOrm) {
    this.rm = rm;
    this.#global = em;
    this.#context = config.get("context");
    config.set("context", (name) => this.#managerOf(name));
  }

  workOf(turn: Turn): Work {
    return this.#works.getOrInsertComputed(turn, () => ({ others: new Set(), written: new Set() }));
  }

  /** The fork keeps the filters and the schema of the request's manager. */
  #managerOf(name: string): Manager | undefined {
    if (this.#isForking) return undefined; // The fork's constructor asks, too, and then means itself.
    const { turn } = currentScope();
    const outer = this.#context(name);
    if (!turn || (outer && stamps.get(outer) === turn.stamp)) return outer;
    return (this.workOf(turn).own ??= this.#fork(outer ?? this.#global));
  }

  #fork(outer: Manager): Manager {
    this.#isForking = true;
    try {
      return outer.fork({ useContext: true, disableContextResolution: true });
    } finally {
      this.#isForking = false;
    }
  }

  /** Flushes the turn's own manager.  A change in another one would be flushed after the commit, or never. */
  async finish(turn: Turn): Promise<void> {
    const work = this.#works.get(turn);
    const { own, others = [], hasRolledBack } = work ?? {};
    // The entities keep the changes of a transaction that has rolled back, and a flush would write them.
    if (!hasRolledBack) await own?.flush();

    for (const manager of [...others, this.#context(this.#global.name)]) {
      const entity = manager && findUnflushed(manager);
      if (!entity) continue;
      throw refuse(
        turn,
        entity,
        "has a change that is not flushed, and would not commit with the transaction: load the entity inside of " +
          "the function, and flush or clear its manager",
      );
    }
    if (work && !turn.transaction.isPart) turn.hooks.addFirst(() => this.#handOver(work));
  }

  /** The caller's manager would otherwise overwrite the committed rows with older values, and miss later changes. */
  async #handOver({ own, written }: Work): Promise<void> {
    const outer = this.#global.getContext(false);
    if (outer.global && !outer.config.get("allowGlobalContext")) return;

    const map = outer.getUnitOfWork(false).getIdentityMap();
    const copies = new Set(written.values().map((entity) => map.getByEntity(entity)));
    for (const entity of own?.getUnitOfWork(false).getIdentityMap() ?? []) {
      if (map.getByEntity(entity)) continue;
      map.store(entity);
      entity.__helper.__em = outer;
    }
    for (const copy of copies) if (copy?.__helper.__initialized) await outer.refresh(copy);
  }
}

/** A flush changes its entities in memory, and no rollback takes that back. */
function refuseOlderEntities(turn: Turn, { em, uow }: Required<Event>): void {
  const stampOf = ({ __helper: { __em: owner } }: Entity) => stamps.get(owner ?? em);
  const written = [...uow.getChangeSets().map((set) => set.entity), ...uow.getCollectionUpdates().map((c) => c.owner)];
  const isOlder = (entity: Entity) => stamps.get(em) !== turn.stamp || stampOf(entity) !== turn.stamp;
  const isOfFormerTry = (entity: Entity) => stampOf(entity) !== turn.stamp && stampOf(entity)?.run === turn.stamp.run;

  const entity = written.find(isOlder) ?? uow.getPersistStack().values().find(isOfFormerTry);
  if (!entity) return;
  throw refuse(
    turn,
    entity,
    "or its manager is older than this try of the transaction, so another try would repeat or lose its changes: " +
      "load or create it inside of the function, with orm.em or a fork that you make there",
  );
}

function followManagers(manager: Manager): void {
  patchClass<Manager["fork"]>(manager, "fork", (fork) => {
    return function (this: Manager, options) {
      const [{ turn }, made] = [currentScope(), fork.call(this, options)];
      const work = turn && joined.get(this.config)?.workOf(turn);
      if (work) stamps.set(made, turn.stamp);
      work?.others.add(made);
      return made;
    };
  });
  patchClass<Manager["getContext"]>(manager, "getContext", (getContext) => {
    return function (this: Manager, validate) {
      const [{ turn }, found] = [currentScope(), getContext.call(this, validate)];
      if (turn && stamps.get(found) !== turn.stamp) joined.get(this.config)?.workOf(turn).others.add(found);
      return found;
    };
  });
}

/** The hook after the commit is added before that commit, so that it is dropped if PostgreSQL rolls back instead. */
function followEvents(events: object): void {
  patchClass<Dispatch>(events, "dispatchEvent", (dispatch) => {
    return function (event, details, ...rest) {
      const send = (name = event) => dispatch.call(this, name, details, ...rest);
      const { turn } = currentScope();
      const orm = turn && details.uow && joined.get(details.em!.config);
      if (!orm) return send();

      switch (event) {
        case "onFlush":
          return Promise.resolve(send()).then(() => refuseOlderEntities(turn, details as Required<Event>));
        case "afterFlush":
          for (const { entity } of details.uow!.getChangeSets()) orm.workOf(turn).written.add(entity);
          return send();
        case "beforeTransactionCommit":
          return Promise.resolve(send()).then(() =>
            turn.hooks.add("commit", () => send("afterTransactionCommit"), orm.rm),
          );
        case "afterTransactionCommit":
          return turn.hooks.add("rollback", () => send("afterTransactionRollback"), orm.rm);
        case "afterTransactionRollback": {
          const work = orm.workOf(turn);
          work.hasRolledBack = true;
          if (details.em !== work.own) work.others.delete(details.em!);
          return send();
        }
        default:
          return send();
      }
    };
  });
}

/** Joins the pool that the connection has now, and each later one.  Kysely takes more steps to reach a pool. */
function joinPools(connection: Connection, joinPool: (pool: object) => void): void {
  const takePool = () => {
    connection.ensureConnection = async () => {};
    const pool = connection.getNativeClient();
    Reflect.deleteProperty(connection, "ensureConnection");
    return pool;
  };
  void takePool().then(joinPool, () => {}); // MikroORM makes its pool for the first statement.

  const create = connection.createKysely!.bind(connection);
  connection.createKysely = () => {
    const created = create();
    return created ? created.then(takePool).then(joinPool) : void takePool().then(joinPool);
  };
}

function checkForm({ config, driver }: MikroOrm): void {
  const options = config.get("driverOptions") ?? {};
  const isKnown = /^(?:PostgreSql|MySql|MariaDb)Driver$/.test(driver.constructor.name);
  if (!isKnown || !driver.getConnection().createKysely) {
    throw new TypeError("txcoord: only MikroORM 7 can join, with its driver for PostgreSQL, MySQL or MariaDB");
  }
  if ((config.get("replicas") as unknown[] | undefined)?.length) {
    throw new TypeError("txcoord: MikroORM would read from its replicas outside of the transaction: remove them");
  }
  if (typeof options === "function" || "createDriver" in options || "selectFrom" in options) {
    throw new TypeError("txcoord: MikroORM must make its own pool: give driverOptions only the driver's settings");
  }
}

export function joinMikroOrm(rm: string, orm: MikroOrm, joinPool: (pool: object) => void): void {
  checkForm(orm);
  const connection = orm.driver.getConnection();
  joinPools(connection, joinPool);
  const transactional = connection.transactional.bind(connection);
  connection.transactional = (...parameters) => inBlock(() => transactional(...parameters));
  followManagers(orm.em);
  followEvents(orm.em.getEventManager());

  // MikroORM copies the driver's error, which txgate needs in order to decide on another try.
  const converter = orm.driver.getPlatform().getExceptionConverter();
  const convert = converter.convertException.bind(converter);
  converter.convertException = (origin) => noteOrigin(convert(origin), origin);

  const state = new Joined(rm, orm);
  joined.set(orm.config, state);
  Turn.finishers.add(new WeakRef(state));
}
