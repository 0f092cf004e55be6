package raftframe;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.instrument.UnmodifiableClassException;
import java.lang.reflect.Method;
import java.security.ProtectionDomain;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Handle;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;

/**
 * Keeps a service from the real world. While classes are loaded, it sends some calls of the JDK to {@link StandIns},
 * and puts a refusal before others. The script of {@code build_program} starts it.
 */
public final class Agent implements ClassFileTransformer {
    private record Refusal(Pattern methods, String what, String wayOut) {
        Refusal(String methods, String what, String wayOut) {
            this(Pattern.compile(methods), what, wayOut);
        }
    }

    // A pattern matches the beginning of OWNER.NAME(DESCRIPTOR.
    private static final List<Refusal> REFUSALS = List.of(
            new Refusal(
                    "java/time/\\w+\\.now\\((?!Ljava/time/Clock)|java/util/(Date\\.<init>\\(\\)|Calendar\\.getInstance)",
                    "the real clock",
                    "use Host.clock"),
            new Refusal(
                    "java/lang/Thread\\.sleep|java/util/concurrent/locks/LockSupport\\.park(Nanos|Until)"
                            + "|java/lang/Object\\.wait|java/util/concurrent/.*\\.(await|poll|offer|tryAcquire)"
                            + "(Nanos\\(|\\(.*Ljava/util/concurrent/TimeUnit;)",
                    "a real wait",
                    "use Host.sleep, or wait for a future"),
            new Refusal(
                    "java/util/(concurrent/ThreadLocalRandom\\.current|UUID\\.randomUUID|SplittableRandom\\.<init>\\(\\))"
                            + "|java/security/SecureRandom\\.(next|generateSeed)",
                    "random numbers without a seed",
                    "use Host.random"),
            new Refusal(
                    "java/io/(FileOutputStream|FileWriter|RandomAccessFile)\\.<init>|java/nio/channels/\\w*FileChannel\\.open"
                            + "|java/io/Print(Writer|Stream)\\.<init>\\(Ljava/(io/File|lang/String);"
                            + "|java/io/File\\.(create|delete|mkdir|renameTo)"
                            + "|java/nio/file/Files\\.(write|newOutputStream|newBufferedWriter|newByteChannel|create|move|copy|delete)",
                    "a real file that changes",
                    "keep data in Host.disk"),
            new Refusal(
                    "java/net/\\w*Socket\\.<init>|java/nio/channels/\\w*(Socket|Datagram)Channel\\.open"
                            + "|java/net/http/HttpClient\\.new|java/net/URL\\.openConnection|javax/net/.*\\.create\\w*Socket",
                    "a real socket",
                    "use Host.send or Host.call"),
            // Guard notices a new thread by its inherited thread-local variables. These threads may inherit none.
            new Refusal(
                    "java/lang/Thread(\\.start\\(|\\.<init>\\(.*JZ\\)|\\$Builder.*\\.(start|inheritInheritable))",
                    "a real thread",
                    "pass an executor from Host.newExecutor"),
            new Refusal("java/lang/foreign/Linker\\.", "native code", "replace it in the test"),
            new Refusal(
                    "java/lang/(ProcessBuilder\\.start|Runtime\\.(exec|exit|halt)|System\\.exit)",
                    "the start or the end of a process",
                    "throw an exception to end a node"));

    // Loggers may use the real clock and real files, because no step depends on them.
    private static final Pattern UNCHANGED =
            Pattern.compile("raftframe/|(tools|com/fasterxml)/jackson/|org/objectweb/asm/"
                    + "|org/slf4j/|ch/qos/logback/|org/apache/(logging/)?log4j/|jdk/|sun/|com/sun/");

    private static final int LOCKING_FLAGS = Opcodes.ACC_SYNCHRONIZED | Opcodes.ACC_STATIC | Opcodes.ACC_NATIVE;
    private static final String STAND_INS = Type.getInternalName(StandIns.class);
    private static final String FUTURE = "java/util/concurrent/CompletableFuture";

    /** Maps OWNER.NAME(DESCRIPTOR of the JDK to the descriptor of its stand-in. */
    private final Map<String, String> standIns = new HashMap<>();

    Agent() {
        for (Method method : StandIns.class.getMethods()) {
            StandIns.For owners = method.getAnnotation(StandIns.For.class);
            for (Class<?> owner : owners == null ? new Class<?>[0] : owners.value()) {
                String descriptor = Type.getMethodDescriptor(method);
                boolean hasReceiver =
                        method.getParameterCount() > 0 && method.getParameterTypes()[0].isAssignableFrom(owner);
                String original = hasReceiver ? "(" + descriptor.substring(descriptor.indexOf(';') + 1) : descriptor;
                standIns.put(Type.getInternalName(owner) + "." + method.getName() + original, descriptor);
            }
        }
    }

    /** Is called by the JVM before {@code main}. */
    public static void premain(String options, Instrumentation instrumentation) throws UnmodifiableClassException {
        Guard.claimCommonPool();
        IterationOrder.install(instrumentation);
        instrumentation.addTransformer(new Agent());
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] code) {
        boolean isOfJdk = loader == null || loader == ClassLoader.getPlatformClassLoader();
        if (isOfJdk || name == null || UNCHANGED.matcher(name).lookingAt()) {
            return null;
        }
        try {
            return rewrite(code);
        } catch (RuntimeException problem) { // The JVM would ignore it, and run the class without a guard.
            Guard.halt("raftframe cannot read the class " + name + ": " + problem, Thread.currentThread());
            return null;
        }
    }

    private static String replacementOf(String type) {
        return FUTURE.equals(type) ? Type.getInternalName(PlainFuture.class) : type;
    }

    private byte[] rewrite(byte[] code) {
        var reader = new ClassReader(code);
        var writer = new ClassWriter(reader, 0);
        boolean hasFrames = reader.readUnsignedShort(6) >= Opcodes.V1_6; // That is the version of the class file.
        reader.accept(
                new ClassVisitor(Opcodes.ASM9, writer) {
                    @Override
                    public void visit(
                            int version, int access, String name, String signature, String base, String[] interfaces) {
                        super.visit(version, access, name, signature, replacementOf(base), interfaces);
                    }

                    @Override
                    public MethodVisitor visitMethod(
                            int access, String name, String descriptor, String signature, String[] exceptions) {
                        boolean unwraps = hasFrames && (access & LOCKING_FLAGS) == Opcodes.ACC_SYNCHRONIZED;
                        int flags = unwraps ? access & ~Opcodes.ACC_SYNCHRONIZED : access;
                        var next = new Rewriter(super.visitMethod(flags, name, descriptor, signature, exceptions));
                        return new SwitchPoints(next, reader.getClassName(), unwraps);
                    }
                },
                0);
        return writer.toByteArray();
    }

    private final class Rewriter extends MethodVisitor {
        Rewriter(MethodVisitor next) {
            super(Opcodes.ASM9, next);
        }

        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
            String method = owner + "." + name + descriptor;
            // The stand-in of super.get() would call the override again.
            if (opcode != Opcodes.INVOKESPECIAL && standIns.containsKey(method)) {
                callStandIn(name, standIns.get(method));
            } else if (method.equals("java/util/Random.<init>()V")) {
                callStandIn("seed", "()J");
                super.visitMethodInsn(opcode, owner, name, "(J)V", false);
            } else {
                refuseIfReal(method);
                boolean hasReceiver = opcode != Opcodes.INVOKESTATIC && !name.equals("<init>");
                super.visitMethodInsn(
                        opcode, hasReceiver ? owner : replacementOf(owner), name, descriptor, isInterface);
            }
        }

        @Override
        public void visitTypeInsn(int opcode, String type) {
            super.visitTypeInsn(opcode, opcode == Opcodes.NEW ? replacementOf(type) : type);
        }

        /** Treats a method reference, such as {@code System::nanoTime}, like a call. */
        @Override
        public void visitInvokeDynamicInsn(String name, String descriptor, Handle bootstrap, Object... arguments) {
            String captured = descriptor;
            Object[] changed = arguments.clone();
            for (int place = 0; place < changed.length; place++) {
                if (changed[place] instanceof Handle target) {
                    String method = target.getOwner() + "." + target.getName() + target.getDesc();
                    String standIn = standIns.get(method);
                    if (standIn == null) {
                        refuseIfReal(method);
                        int tag = target.getTag();
                        if (tag == Opcodes.H_NEWINVOKESPECIAL || tag == Opcodes.H_INVOKESTATIC) {
                            String owner = replacementOf(target.getOwner());
                            changed[place] =
                                    new Handle(tag, owner, target.getName(), target.getDesc(), target.isInterface());
                        }
                        continue;
                    }
                    changed[place] = new Handle(Opcodes.H_INVOKESTATIC, STAND_INS, target.getName(), standIn, false);
                    if (Type.getArgumentCount(descriptor) == 1) { // A bound receiver must have the exact type.
                        captured = Type.getMethodDescriptor(
                                Type.getReturnType(descriptor), Type.getArgumentTypes(standIn)[0]);
                    }
                }
            }
            super.visitInvokeDynamicInsn(name, captured, bootstrap, changed);
        }

        @Override
        public void visitMaxs(int stack, int locals) {
            super.visitMaxs(stack + 2, locals); // A refusal has two arguments, and a seed takes two slots.
        }

        private void refuseIfReal(String method) {
            if (!method.startsWith("java")) {
                return;
            }
            for (Refusal refusal : REFUSALS) {
                if (refusal.methods().matcher(method).lookingAt()) {
                    String shown = method.substring(0, method.indexOf('(')).replace('/', '.');
                    super.visitLdcInsn(refusal.what() + " (" + shown + ")");
                    super.visitLdcInsn(refusal.wayOut());
                    callStandIn("refuse", "(Ljava/lang/String;Ljava/lang/String;)V");
                }
            }
        }

        private void callStandIn(String name, String descriptor) {
            super.visitMethodInsn(Opcodes.INVOKESTATIC, STAND_INS, name, descriptor, false);
        }
    }
}
